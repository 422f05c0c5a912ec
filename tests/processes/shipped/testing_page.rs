//! The wheel and the npm package work with this build's programs. The scripts in `tests/packages`
//! install them, and run their tests and the pytest and Jest examples of `docs/use/testing.md`.

use std::path::Path;
use std::process::Command;

fn succeed(command: &mut Command) {
    let output = command.env("NO_COLOR", "1").output().expect("it runs");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{command:?}:\n{printed}");
}

fn package_and_try(format: &str) {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR"));
    let programs = Path::new(env!("CARGO_BIN_EXE_slipring-node")).parent().expect("a folder");

    let packages = tempfile::tempdir().expect("a folder");
    let mut package = Command::new(checkout.join("scripts/package"));
    succeed(package.arg("--programs").arg(programs).arg("--out").arg(packages.path()).arg(format));

    let project = tempfile::tempdir().expect("a folder");
    let mut check = Command::new(checkout.join("tests/packages").join(format));
    succeed(check.arg(packages.path()).current_dir(project.path()));
}

mod needs_python {
    #[test]
    #[ignore = "needs Python"]
    fn the_wheel_passes_its_tests_and_the_pytest_example() {
        super::package_and_try("python");
    }
}

mod needs_node {
    #[test]
    #[ignore = "needs Node.js 26, packages from npm, and Python"]
    fn the_npm_package_passes_its_tests_and_the_jest_example() {
        super::package_and_try("npm");
    }
}
