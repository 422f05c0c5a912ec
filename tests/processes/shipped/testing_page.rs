//! The pytest and Jest examples of `docs/use/testing.md` pass, as they stand on the page.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::machine;
use crate::pages::read;

/// A folder with `examples/seed`, and with the code block that begins with this comment as a file.
fn project(comment: &str, name: &str) -> TempDir {
    let (page, folder) = (read("docs/use/testing.md"), tempfile::tempdir().expect("a folder"));
    let (_, rest) = page.split_once(&format!("\n{comment} {name}\n")).expect("the page has the example");
    let (code, _) = rest.split_once("```").expect("the example ends");
    std::fs::write(folder.path().join(name), code).expect("a file");
    let seed = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/seed");
    std::os::unix::fs::symlink(seed, folder.path().join("seed")).expect("a link");
    folder
}

/// Runs a command with this build's programs on the `PATH`. Returns all that it has printed.
fn succeed(command: &mut Command, project: &TempDir) -> String {
    let programs = Path::new(env!("CARGO_BIN_EXE_slipring-node")).parent().expect("a folder");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default());
    command.current_dir(project).env("PATH", path).env("AWS_EC2_METADATA_DISABLED", "true").env("NO_COLOR", "1");
    let output = command.output().expect("it runs");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{command:?}:\n{printed}");
    printed
}

fn run_example(command: &mut Command, project: &TempDir) {
    let _share = machine::share();
    let printed = succeed(command, project);
    assert!(printed.contains("1 passed"), "{printed}");
}

mod needs_python {
    use std::process::Command;

    use super::{project, run_example};
    use crate::python::Environment;

    #[test]
    #[ignore = "needs Python"]
    fn the_pytest_example_passes() {
        let python = Environment::with_requirements().python();
        run_example(Command::new(python).args(["-m", "pytest"]), &project("#", "test_orders.py"));
    }
}

mod needs_node {
    use std::process::Command;

    use super::{project, run_example, succeed};
    use crate::python::clients_folder;

    #[test]
    #[ignore = "needs Node.js 20 and packages from npm"]
    fn the_jest_example_passes() {
        let project = project("//", "orders.test.js");
        for name in ["package.json", "package-lock.json"] {
            std::fs::copy(clients_folder().join("jest").join(name), project.path().join(name)).unwrap();
        }
        succeed(Command::new("npm").args(["ci", "--no-audit", "--no-fund", "--ignore-scripts"]), &project);
        run_example(Command::new("npx").args(["--no", "--", "jest", "--no-cache"]), &project);
    }
}
