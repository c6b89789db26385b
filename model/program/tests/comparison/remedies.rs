//! The fields that a remedy names make its error go.

use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::{Verdict, Violation};

use crate::check::check;
use crate::file::{CHANGES, File};

/// The file with each `name = value` of a remedy. `None` if that names no field.
fn with_remedy(file: &File, remedy: &str) -> Option<File> {
    let (_, advice) = remedy.split_once("In the file")?;
    let mut remedied = file.clone();
    let mut has_field = false;
    for (field, _) in CHANGES {
        let name = field.rsplit('.').next().unwrap();
        let Some((_, rest)) = advice.split_once(&format!(" {name} = ")) else { continue };
        let end = if rest.starts_with('[') {
            rest.find(']')
        } else {
            rest[1..].find('"').map(|at| at + 1)
        };
        let is_bare = !rest.starts_with(['[', '"']);
        let value = if is_bare { rest.split(' ').next().unwrap() } else { &rest[..=end.unwrap()] };
        // The advice must name the table, or the field would be refused where the user types it.
        let (_, table) = rest.split_once(" in [").unwrap_or_else(|| panic!("no table: {remedy}"));
        if *field == format!("{}.{name}", table.split(']').next().unwrap()) {
            remedied.0.insert(field, value.to_owned());
            has_field = true;
        }
    }
    has_field.then_some(remedied)
}

fn errors(verdict: &Verdict) -> impl Iterator<Item = &Violation> {
    verdict.violations().iter().filter(|it| it.severity == Severity::Error)
}

#[test]
#[ignore = "slow"]
fn the_fields_of_a_remedy_make_its_error_go() {
    let (mut applied, mut without_field) = (0, 0);
    let mut failures = Vec::new();
    for number in leasehold_test_size::seeds(16, 500) {
        let file = File::generate(number);
        for Violation { named, remedy, .. } in errors(&check(&file)) {
            let Some(remedied) = with_remedy(&file, remedy) else {
                without_field += 1;
                continue;
            };
            applied += 1;
            if let Err(error) = remedied.to_string().parse::<Description>() {
                failures.push(format!("file {number} becomes invalid: {error}\n{remedy}\n{file}"));
            } else if errors(&check(&remedied)).any(|it| it.named == *named) {
                failures.push(format!("file {number} keeps {named:?}\n{remedy}\n{file}"));
            }
        }
    }
    println!("{applied} remedies were applied, and {without_field} name no field");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(applied > 0, "no remedy was applied");
}
