//! Explains a failed run to the person who debugs it.

use std::fmt::Write as _;

use super::history::operations::Violation;
use super::overload::Overload;
use super::run::Report;
use super::world::trace::Line;

/// How long before the affected write the timeline starts.
const BEFORE_MS: u64 = 3_000;

/// The most violations that are listed.
const VIOLATIONS_MAX: usize = 10;

impl Report {
    /// Returns the violations, the timeline of the first one, and the command that replays the run.
    #[must_use]
    pub fn explain(&self) -> String {
        let mut text = String::new();
        let Some(first) = self.violations.first() else { return text };
        let defect = self.plan.defect.map_or_else(String::new, |defect| format!(" --defect {}", defect.name()));
        // Writing into a string cannot fail.
        let _ = writeln!(text, "seed {} violates {} invariants:", self.seed, self.violations.len());
        for Violation { key, what, .. } in self.violations.iter().take(VIOLATIONS_MAX) {
            let _ = writeln!(text, "  {}: {what}", key.as_deref().unwrap_or("cluster"));
        }
        let _ = writeln!(text, "{:?}", self.plan);
        let _ = writeln!(text, "what led to the first:");
        let from_ms = self.concerns_from_ms(first);
        let concerns = |line: &&Line| line.at_ms >= from_ms && (line.key.is_none() || line.key == first.key);
        for line in self.lines.iter().filter(concerns) {
            let _ = writeln!(text, "{line}");
        }
        if let Some(figures) =
            self.overload.as_ref().filter(|figures| figures.overload != Overload::drawn_from(self.seed))
        {
            let _ = writeln!(text, "again: slipring-sim overload {} --seed {}", figures.overload, self.seed);
            return text;
        }
        let variant = match self.plan.defect {
            None if self.liveness.is_some() => " --liveness",
            None if self.overload.is_some() => " --overload",
            None if self.plan.has_splits => " --splits",
            None if self.plan.has_operator => " --operator",
            None if self.plan.has_only_streams() => " --streams",
            None if self.plan.has_only_zones => " --zones",
            None if self.lacks_its_zones() => " --no-zones",
            _ => "",
        };
        let _ = writeln!(text, "again: slipring-sim replay --seed {}{defect}{variant}", self.seed);
        text
    }

    /// Whether the run had no zones, although `replay` would give its seed some.
    fn lacks_its_zones(&self) -> bool {
        self.plan.zones.is_empty() && !self.plan.clone().with_drawn_zones(self.seed).zones.is_empty()
    }

    /// Returns the start of the timeline, shortly before the first mention of the affected write.
    /// Returns 0 if the violation concerns no write.
    fn concerns_from_ms(&self, violation: &Violation) -> u64 {
        let Some(name) = &violation.write else { return 0 };
        let mentions = |line: &&Line| line.key == violation.key && line.what.contains(name);
        self.lines.iter().find(mentions).map_or(0, |line| line.at_ms.saturating_sub(BEFORE_MS))
    }
}
