use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde::{Deserialize, Serialize, Serializer};

use super::{Decoder, append, decode, encode};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Unit;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Wrapped(u16);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Pair(i64, u64);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Fields {
    pair: Pair,
    bytes: Vec<u8>,
}

/// Every shape that serde has.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Bare,
    Empty((), Unit),
    Unsigned(u8, Wrapped, u32, u64, u128),
    Signed((i8, i16, i32, i64, i128)),
    Rare(f32, f64, char),
    Binary(Bytes),
    Fields(Fields),
    Named { text: String, maybe: Option<bool> },
    List(Vec<Shape>),
    Map(BTreeMap<String, Shape>),
}

fn shape() -> impl Strategy<Value = Shape> {
    let leaf = prop_oneof![
        Just(Shape::Bare),
        Just(Shape::Empty((), Unit)),
        any::<(u8, u16, u32, u64, u128)>().prop_map(|(a, b, c, d, e)| Shape::Unsigned(a, Wrapped(b), c, d, e)),
        any::<(i8, i16, i32, i64, i128)>().prop_map(Shape::Signed),
        any::<(f32, f64, char)>().prop_map(|(a, b, c)| Shape::Rare(a, b, c)),
        vec(any::<u8>(), 0..300).prop_map(|bytes| Shape::Binary(bytes.into())),
        // Shifted, so that numbers of every width are drawn.
        (any::<(i64, u64, Vec<u8>)>(), 0..64_u32)
            .prop_map(|((a, b, bytes), shift)| { Shape::Fields(Fields { pair: Pair(a >> shift, b >> shift), bytes }) }),
        (vec(any::<char>(), 0..120), any::<Option<bool>>())
            .prop_map(|(text, maybe)| Shape::Named { text: text.into_iter().collect(), maybe }),
    ];
    leaf.prop_recursive(2, 40, 20, |shape| {
        let name = any::<u16>().prop_map(|number| number.to_string());
        prop_oneof![vec(shape.clone(), 0..20).prop_map(Shape::List), btree_map(name, shape, 0..20).prop_map(Shape::Map)]
    })
}

/// A list and a map that do not tell their lengths beforehand.
struct Filtered(Vec<Shape>, bool);

impl Serialize for Filtered {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(shapes, as_map) = self;
        let kept = shapes.iter().filter(|shape| **shape != Shape::Bare);
        if *as_map { serializer.collect_map(kept.enumerate()) } else { serializer.collect_seq(kept) }
    }
}

proptest! {
    #[test]
    fn what_is_written_equals_what_the_library_writes(shape in shape()) {
        prop_assert_eq!(encode(&shape).unwrap(), rmp_serde::to_vec(&shape).unwrap());
    }

    #[test]
    fn a_length_that_is_known_late_stands_in_front(shapes in vec(shape(), 0..20), as_map: bool) {
        let value = (7, Filtered(shapes, as_map), 8);
        let mut buffer = BytesMut::from("before");
        append(&mut buffer, &value).unwrap();
        prop_assert_eq!(buffer, [b"before", &rmp_serde::to_vec(&value).unwrap()[..]].concat());
    }

    #[test]
    fn what_the_library_writes_is_read_and_no_part_of_it_is(shape in shape(), cut in any::<prop::sample::Index>()) {
        let (plain, named) = (rmp_serde::to_vec(&shape).unwrap(), rmp_serde::to_vec_named(&shape).unwrap());
        let both = [&plain[..], &named[..]].concat();
        let mut decoder = Decoder::new(&both);
        for _ in 0..2 {
            prop_assert!(!decoder.is_done());
            prop_assert_eq!(&decoder.read::<Shape>().unwrap(), &shape);
        }
        prop_assert!(decoder.is_done());
        prop_assert!(decode::<Shape>(&plain[..cut.index(plain.len())]).is_err());
    }

    #[test]
    fn damaged_bytes_are_refused_or_mean_what_they_mean_to_the_library(shape in shape(), byte in any::<u8>()) {
        let whole = rmp_serde::to_vec(&shape).unwrap();
        for at in 0..whole.len().min(32) {
            for byte in [byte, whole[at].wrapping_add(1)] {
                let mut damaged = whole.clone();
                damaged[at] = byte;
                if let Ok(ours) = decode::<Shape>(&damaged) {
                    let theirs: Shape = rmp_serde::from_slice(&damaged).unwrap();
                    // As bytes, because a float that is no number differs from itself.
                    prop_assert_eq!(rmp_serde::to_vec(&ours).unwrap(), rmp_serde::to_vec(&theirs).unwrap());
                }
            }
        }
    }

    #[test]
    fn nesting_is_bounded_as_in_the_library(shape in shape(), depth in 1..6_usize) {
        let bytes = rmp_serde::to_vec(&shape).unwrap();
        let mut library = rmp_serde::Deserializer::from_read_ref(&bytes[..]);
        library.set_max_depth(depth);
        prop_assert_eq!(Decoder::with_depth(&bytes, depth).read().ok(), Shape::deserialize(&mut library).ok());
    }
}

#[test]
fn a_struct_of_another_version_may_lack_fields_and_have_more_only_by_name() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Grown {
        old: u8,
        #[serde(default)]
        new: u8,
    }
    assert_eq!(decode::<Grown>(&[0x91, 7]).unwrap(), Grown { old: 7, new: 0 });
    assert!(decode::<Grown>(&[0x93, 7, 8, 9]).is_err());
    assert_eq!(decode::<Grown>(b"\x82\xa5newer\x92\x01\x02\xa3old\x07").unwrap(), Grown { old: 7, new: 0 });
}

#[test]
fn lengths_of_four_bytes_are_read_and_not_believed() {
    let count = 1 << 16;
    let map: BTreeMap<u32, ()> = (0..1 << 16).map(|key| (key, ())).collect();
    let long = ("x".repeat(count), Bytes::from(vec![1; count]), vec![2_u8; count], map);
    assert!(encode(&long).unwrap() == rmp_serde::to_vec(&long).unwrap());
    assert!(decode(&rmp_serde::to_vec(&long).unwrap()).ok() == Some(long));
    assert!(decode::<Bytes>(b"\xc6\xff\xff\xff\xff.").is_err());
    assert!(decode::<Vec<u64>>(b"\xdd\xff\xff\xff\xff.").is_err());
}

#[test]
fn a_type_that_refuses_to_be_written_is_an_error() {
    let cell = std::cell::RefCell::new(1);
    let _borrowed = cell.borrow_mut();
    assert!(encode(&[&cell]).unwrap_err().to_string().contains("borrowed"));
}

/// Random values seldom meet the edges between two forms.
#[test]
fn numbers_and_lengths_change_their_form_where_the_library_does() {
    fn check<T: Serialize + serde::de::DeserializeOwned + PartialEq>(value: &T, edge: u64) {
        let bytes = encode(value).unwrap();
        assert!(bytes == rmp_serde::to_vec(value).unwrap(), "written at {edge}");
        assert!(decode::<T>(&bytes).is_ok_and(|read| read == *value), "read at {edge}");
    }
    for edge in (0..64).flat_map(|bits| [(1_u64 << bits) - 1, 1 << bits]) {
        check(&edge, edge);
        if let Ok(length @ ..=256) = usize::try_from(edge) {
            let map: BTreeMap<u64, ()> = (0..edge).map(|key| (key, ())).collect();
            check(&("x".repeat(length), Bytes::from(vec![1; length]), vec![(); length], map), edge);
        }
    }
}
