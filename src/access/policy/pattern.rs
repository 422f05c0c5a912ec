//! IAM's wildcards: `?` matches one character, and `*` any text.

/// Names of actions and resources are ASCII, so a pattern is matched byte by byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pattern(Box<str>);

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        Self(text.into())
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        let (pattern, text) = (self.0.as_bytes(), text.as_bytes());
        let (mut in_pattern, mut in_text) = (0, 0);
        // The place after the last `*`, and the end of the text that it has matched so far.
        let mut star = None;
        while in_text < text.len() {
            match (pattern.get(in_pattern), star) {
                (Some(b'*'), _) => {
                    in_pattern += 1;
                    star = Some((in_pattern, in_text));
                }
                (Some(&byte), _) if byte == b'?' || byte == text[in_text] => {
                    in_pattern += 1;
                    in_text += 1;
                }
                (_, Some((after, matched))) => {
                    (in_pattern, in_text) = (after, matched + 1);
                    star = Some((in_pattern, in_text));
                }
                (_, None) => return false,
            }
        }
        pattern[in_pattern..].iter().all(|byte| *byte == b'*')
    }

    /// Whether it matches some text that begins with `prefix`.
    pub(super) fn matches_some_after(&self, prefix: &str) -> bool {
        let fixed = self.0.bytes().take_while(|byte| *byte != b'*');
        let agrees = fixed.zip(prefix.bytes()).all(|(own, other)| own == b'?' || own == other);
        agrees && (self.0.contains('*') || self.0.len() >= prefix.len())
    }

    /// Whether it is sure to match every text that begins with `prefix`.
    pub(super) fn matches_all_after(&self, prefix: &str) -> bool {
        self.0.ends_with('*') && self.matches(prefix)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Pattern;

    fn by_definition(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            ([b'*', rest @ ..], _) => (0..=text.len()).any(|skipped| by_definition(rest, &text[skipped..])),
            ([own, rest @ ..], [other, more @ ..]) => (*own == b'?' || own == other) && by_definition(rest, more),
            (_, []) => false,
        }
    }

    proptest! {
        #[test]
        fn matching_follows_the_definition(pattern in "[ab*?]{0,6}", text in "[ab]{0,7}") {
            let expected = by_definition(pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(Pattern::new(&pattern).matches(&text), expected);
        }

        #[test]
        fn the_answers_about_a_prefix_hold_for_each_text(
            pattern in "[ab*?]{0,5}",
            prefix in "[ab]{0,3}",
            rest in "[ab]{0,3}",
        ) {
            let pattern = Pattern::new(&pattern);
            let matches = pattern.matches(&format!("{prefix}{rest}"));
            prop_assert!(!matches || pattern.matches_some_after(&prefix));
            prop_assert!(matches || !pattern.matches_all_after(&prefix));
        }
    }
}
