//! Looks for each command and flag that the release's manual showed in the help of today's `beamline`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Error;
use std::path::Path;
use std::process::Command;

use super::{Failures, Page};
use crate::run::output;

pub(super) fn failures(pages: &[Page], program: &Path) -> Result<Failures, Error> {
    let mut helps = BTreeMap::new();
    let mut help_of = |command: &str| -> String {
        let run = || output(Command::new(program).args(command.split_whitespace()).arg("--help")).unwrap_or_default();
        helps.entry(command.to_owned()).or_insert_with(run).clone()
    };
    if help_of("").is_empty() {
        return Err(Error::other(format!("{} prints no help", program.display())));
    }
    let mut shown = BTreeSet::new();
    for line in pages.iter().flat_map(|page| command_lines(&page.text)) {
        let words = Vec::from_iter(line.split_whitespace().take_while(|word| *word != "--"));
        let command = match words[..] {
            ["help", ..] | [] => String::new(),
            [first, second, ..] if is_word(second) && help_of(first).contains("\nCommands:") => {
                format!("{first} {second}")
            }
            [first, ..] => first.to_owned(),
        };
        let flags = words.iter().filter_map(|word| word.split('=').next());
        for flag in flags.filter(|word| word.strip_prefix("--").is_some_and(starts_in_lowercase)).chain(["--help"]) {
            shown.insert((command.clone(), flag.to_owned()));
        }
    }
    println!("checking {} commands and flags", shown.len());
    let mut failures = Failures::new();
    for (command, flag) in shown {
        let help = help_of(&command);
        let wanted = if flag == "--help" { "Usage" } else { &flag };
        if !help.split(|character: char| !character.is_alphanumeric() && character != '-').any(|word| word == wanted) {
            failures.insert(format!("beamline {command} {flag}"), "the help does not have it".to_owned());
        }
    }
    Ok(failures)
}

fn is_word(text: &str) -> bool {
    text.chars().all(|character| character.is_ascii_lowercase())
}

fn starts_in_lowercase(text: &str) -> bool {
    text.starts_with(|character: char| character.is_ascii_lowercase())
}

/// Returns what follows `beamline` at the start of a line or of a code span, without quoted text and comments.
fn command_lines(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for line in page.lines() {
        let line = line.strip_prefix('$').unwrap_or(line);
        for piece in line.strip_prefix(' ').unwrap_or(line).split('`') {
            if let Some(rest) = piece.strip_prefix("beamline ").filter(|rest| starts_in_lowercase(rest)) {
                found.push(without_quotes(rest.split(['#', '|']).next().unwrap_or_default()));
            }
        }
    }
    found
}

fn without_quotes(text: &str) -> String {
    let mut kept = String::new();
    let mut quote = None;
    for character in text.chars() {
        match quote {
            Some(open) if open == character => quote = None,
            Some(_) => {}
            None if matches!(character, '\'' | '"') => quote = Some(character),
            None => kept.push(character),
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_commands_in_blocks_and_in_prose() {
        let page = "$ beamline rpc a 'x --no' --json # --no\nRun `beamline top --once` or beamline ping.\n\
                    beamline logs a | grep --no\nbeamline = \"1\"\n";
        assert_eq!(command_lines(page), ["rpc a  --json ", "top --once", "logs a "]);
    }
}
