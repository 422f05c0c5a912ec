//! A real spreadsheet opens an exported CSV file.

mod needs_libreoffice {
    use std::path::Path;
    use std::process::Command;

    use serde_json::json;

    use crate::support::cluster::{Cluster, ask};

    const FORMULAS: [&str; 6] = ["=1+1", "=SUM(1;2)", "+47 123", "-1+1", "@SUM(1)", "＝1"];
    const TEXTS: [&str; 4] = ["Tromsø", "東京 🗼", "a;=1+1", "a,=1+1"];
    const NUMBERS: [&str; 3] = ["-12.5", "-7", "0.25"];

    /// Commas, double quotes and UTF-8. Without its dialog, LibreOffice assumes Windows-1252.
    const AS_UTF_8: &str = "--infilter=CSV:44,34,76";

    /// A cell as the spreadsheet has understood it.
    #[derive(Debug, PartialEq)]
    enum Cell {
        Formula,
        Number(String),
        Text(String),
    }

    impl Cell {
        /// Reads what follows the name of a cell's element in a flat OpenDocument file.
        fn of(xml: &str) -> Self {
            let between = |start: &str, end: &str| Some(xml.split_once(start)?.1.split_once(end)?.0);
            if xml.contains("table:formula=") {
                return Self::Formula;
            }
            match between("office:value=\"", "\"") {
                Some(number) => Self::Number(number.to_owned()),
                None => Self::Text(between("<text:p>", "</text:p>").expect("a text").replace("&apos;", "'")),
            }
        }
    }

    /// Returns the last cell of each row below the header.
    fn opened(file: &Path) -> Vec<Cell> {
        let folder = file.parent().expect("a folder");
        // With a profile of its own, the program does not hand the file to one that runs already.
        let profile = format!("-env:UserInstallation=file://{}/profile", folder.display());
        let mut office = Command::new("soffice");
        office.args([&profile, "--headless", AS_UTF_8, "--convert-to", "fods", "--outdir"]).arg(folder).arg(file);
        let output = office.env("LC_ALL", "C.UTF-8").output().expect("LibreOffice");
        let sheet = std::fs::read_to_string(file.with_extension("fods")).unwrap_or_else(|_| panic!("{output:?}"));
        let rows = sheet.split("<table:table-row ").skip(2);
        rows.filter_map(|row| row.rsplit_once("<table:table-cell ")).map(|(_, cell)| Cell::of(cell)).collect()
    }

    #[test]
    #[ignore = "needs LibreOffice Calc"]
    fn no_cell_is_a_formula_and_numbers_and_texts_arrive() {
        let (cluster, folder) = (Cluster::start(1), tempfile::tempdir().expect("a folder"));
        let node = &cluster.nodes[0];
        ask(node, &["create", "cells", "--key", "id", "--sort", "row:N"]);
        let mut cells = Vec::new();
        cells.extend(FORMULAS.map(|text| (json!(text).to_string(), Cell::Text(format!("'{text}")))));
        cells.extend(TEXTS.map(|text| (json!(text).to_string(), Cell::Text(text.to_owned()))));
        cells.extend(NUMBERS.map(|number| (number.to_owned(), Cell::Number(number.to_owned()))));
        // An import of CSV stores an amount as a string.
        cells.push((json!("-12.50").to_string(), Cell::Number("-12.5".to_owned())));
        let (values, expected): (Vec<String>, Vec<Cell>) = cells.into_iter().unzip();
        for (row, value) in values.iter().enumerate() {
            ask(node, &["put", "cells", "a", "--sort", &row.to_string(), &format!(r#"{{"value": {value}}}"#)]);
        }
        let exported = |name: &str, options: &[&str]| {
            let file = folder.path().join(name);
            let export = ["export", "cells", file.to_str().expect("a path"), "--where", "id = 'a'"];
            ask(node, &[&export[..], options].concat());
            opened(&file)
        };
        assert_eq!(exported("plain.csv", &[]), expected);
        assert_eq!(exported("marked.csv", &["--bom"]), expected);
        assert_eq!(exported("bare.csv", &["--bare-cells"])[0], Cell::Formula, "only the apostrophe guards a cell");
    }
}
