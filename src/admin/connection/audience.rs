//! Who reads a command's output, which decides how long a list is without `--limit`.

use crate::exit::Exit;

/// How many rows a person gets without asking for more.
pub(crate) const SCREENFUL: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// A person in a session or in the console, who reads the notes.
    Person,
    /// A terminal that gets the output of one command. It may be that of `ssh -t` or `docker -t`
    /// within a program, which reads only the exit code.
    Terminal,
    /// A pipe, a file or a script.
    Program,
}

impl Audience {
    /// Returns how many rows a list may have, or `None` for all.
    pub(crate) fn limit(self, asked: Option<u32>) -> Option<u32> {
        asked.or((self != Self::Program).then_some(SCREENFUL))
    }

    /// Returns the exit code for a list that has ended at its limit, and has further rows.
    pub(crate) fn exit_at_limit(self, asked: Option<u32>) -> Exit {
        if self == Self::Terminal && asked.is_none() { Exit::Partial } else { Exit::Ok }
    }
}
