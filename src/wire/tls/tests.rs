//! Tests certificates, and the bridge's frames over a TLS connection in memory.

use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::UnixTime;
use tokio::io::{AsyncReadExt as _, duplex};

use super::{Credentials, TlsError, Trust};
use crate::frame::FrameKind;
use crate::outbox::Outbox;

/// Returns a self-signed certificate that is valid from 2020 to 2100, and its key.
fn self_signed(is_ca: IsCa) -> (String, String) {
    let (key, mut params) =
        (KeyPair::generate().unwrap(), CertificateParams::new(["db1".to_owned(), "::1".to_owned()]).unwrap());
    (params.not_before, params.not_after, params.is_ca) = (date_time_ymd(2020, 1, 1), date_time_ymd(2100, 1, 1), is_ca);
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn credentials(chain: &str, key: &str, authorities: &str) -> Result<Credentials, TlsError> {
    Credentials::from_pem(chain.as_bytes(), key.as_bytes(), Some(Trust::from_pem(authorities.as_bytes())?))
}

fn year(year: i32) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(date_time_ymd(year, 1, 1).unix_timestamp().cast_unsigned()))
}

#[test]
fn a_certificate_is_checked_for_its_host_before_its_time() {
    let (own, key) = self_signed(IsCa::NoCa);
    let check = |address, at| credentials(&own, &key, &own).unwrap().check(address, year(at));
    assert_eq!([check("db1:7400", 2030), check("[::1]:7400", 2030)], [Ok(()), Ok(())]);
    assert_eq!(check("db1:7400", 2019), Err(TlsError::NotYetValid { until: year(2020) }));
    assert_eq!(check("db1:7400", 2101), Err(TlsError::Expired { at: year(2100) }));
    assert_eq!(check("db7:7400", 2101), Err(TlsError::OtherHost { host: "db7".to_owned() }));
}

#[test]
fn each_wrong_file_has_its_own_error() {
    let ((own, key), (ca, ca_key)) = (self_signed(IsCa::NoCa), self_signed(IsCa::Ca(BasicConstraints::Unconstrained)));
    let check = |chain, key, authorities| credentials(chain, key, authorities)?.check("db1:7400", year(2030));
    assert_eq!(check(&key, &key, &own), Err(TlsError::NoCertificate));
    assert_eq!(check(&own[..200], &key, &own), Err(TlsError::NoCertificate));
    assert_eq!(check(&own, &own, &own), Err(TlsError::NoKey));
    assert_eq!(check(&own, &ca_key, &own), Err(TlsError::OtherKey));
    assert_eq!(check(&own, &key, &ca), Err(TlsError::UnknownIssuer));
    assert_eq!(check(&ca, &ca_key, &ca), Err(TlsError::IsAuthority));
}

#[test]
fn files_may_come_from_windows_and_be_concatenated() {
    let ((own, key), (other, _)) = (self_signed(IsCa::NoCa), self_signed(IsCa::NoCa));
    let [own, key, other] = [own, key, other].map(|pem| format!("\u{feff}{}", pem.replace('\n', "\r\n")));
    let both = key + &own;
    assert_eq!(credentials(&both, &both, &(other + &own)).unwrap().check("db1:7400", year(2030)), Ok(()));
}

/// Sends one frame through a pipe of this capacity. Returns once all of it has arrived.
async fn send_frame(payload_bytes: usize, pipe_bytes: usize) {
    let (own, key) = self_signed(IsCa::NoCa);
    let (Credentials { server, trust, .. }, (near, far)) = (credentials(&own, &key, &own).unwrap(), duplex(pipe_bytes));
    let (trust, acceptor, outbox) = (trust.unwrap(), tokio_rustls::TlsAcceptor::from(server), Outbox::new(1 << 20));
    let (near, mut far) = tokio::try_join!(trust.connect("db1:7400", near), acceptor.accept(far)).unwrap();
    outbox.push(FrameKind::Request, 1, 1, &Bytes::from(vec![7; payload_bytes])).unwrap();
    let mut frame = vec![0; outbox.queued_bytes()];
    tokio::select! {
        biased;
        read = far.read_exact(&mut frame) => read.unwrap(),
        ended = outbox.write_to(near) => panic!("{ended:?}"),
    };
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// TLS keeps what a congested socket does not take, until it is flushed.
    #[test]
    fn the_end_of_a_frame_arrives_over_a_congested_link(payload_bytes in 0..200_000_usize, pipe_bytes in 2_000..20_000_usize) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let sent = async { tokio::time::timeout(Duration::from_secs(1), send_frame(payload_bytes, pipe_bytes)).await };
        prop_assert!(runtime.block_on(sent).is_ok());
    }
}
