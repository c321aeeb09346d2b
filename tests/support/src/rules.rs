//! The tables of situations and decisions that the Rust and the Elixir client both follow.

/// Returns the rows of a table in `elixir/beamline/test/rules`.
pub fn rules<const COLUMNS: usize>(name: &str) -> Vec<[String; COLUMNS]> {
    let path = format!("{}/../../elixir/beamline/test/rules/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the table exists");
    let mut rows = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let cells: Vec<String> = line.split('|').map(|cell| cell.trim().to_owned()).collect();
        rows.push(cells.try_into().expect("a row has all columns"));
    }
    assert!(!rows.is_empty());
    rows
}
