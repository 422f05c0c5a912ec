//! Experiments measure a cluster of a given shape in virtual time, and compare it with the lower
//! bound that its topology allows.
//!
//! ```text
//!   FILE.toml ─▶ read ─▶ Experiment
//!     ├─▶ per case: trial ─┬─▶ Machines: links and processors with the stated costs
//!     │                    ├─▶ Load: clients, keys, batches ─▶ latencies, floors
//!     │                    └─▶ Schedule: faults
//!     └─▶ balance, movement: rings only
//!   all ─▶ Outcome ─▶ table, JSON, SVG
//! ```
//!
//! The nodes are the same as in every other simulation. All cases of a file run with the same seed,
//! and a seed always gives the same outcome.

mod balance;
mod document;
mod figure;
mod floor;
mod keys;
mod load;
mod machines;
mod movement;
mod outcome;
mod plan;
mod read;
mod statistics;
mod trial;

pub use crate::chart::DrawingError;
pub use balance::{Efficiency, Imbalance};
pub use floor::floor_ms;
pub use keys::{KeyChoice, KeyPicker};
pub use movement::Moved;
pub use outcome::{Figures, Findings, Outcome, Trial};
pub use plan::{
    Balance, Case, Coordinator, Cpu, DiskTime, Experiment, FaultKind, LinkTime, Operation, Order, Panel, PlannedFault,
    Plot, Published, Relocation, Routing, Setup, Shape, SlowNode, Spread, Subject, Workload,
};
pub use statistics::{Sample, Summary};

use super::world::cluster::SimError;

impl Experiment {
    /// Runs the experiment. An error means that the setup failed, not that the database did.
    pub fn run(&self, seed: u64) -> Result<Outcome, SimError> {
        let findings = match &self.subject {
            Subject::Cluster { cases, .. } => {
                Findings::Trials(cases.iter().map(|case| trial::run_case(seed, case)).collect::<Result<_, _>>()?)
            }
            Subject::Balance(balance) => {
                let measured = balance::measure(balance, &mut load::seeded_rng(seed));
                let (efficiencies, imbalances) = measured.map_err(|error| SimError::Plan(error.to_string()))?;
                Findings::Balance { efficiencies, imbalances }
            }
            Subject::Movement(relocation) => {
                let moved = movement::measure(relocation, &mut load::seeded_rng(seed));
                Findings::Movement(moved.map_err(|error| SimError::Plan(error.to_string()))?)
            }
        };
        Ok(Outcome { title: self.title.clone(), seed, findings })
    }

    /// Draws the outcome as an SVG chart.
    pub fn draw(&self, outcome: &Outcome) -> Result<String, DrawingError> {
        figure::figure(self, outcome).to_svg()
    }
}
