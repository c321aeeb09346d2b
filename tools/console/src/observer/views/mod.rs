//! One module per view. Each runs its queries and builds a sheet from the results.

mod applications;
mod checks;
mod cluster;
mod distribution;
mod load;
mod network;
mod process;
mod processes;
mod tables;

use beamline_node::NodeName;
use beamline_observe::state::Reach;
use beamline_observe::trouble::Trouble;
use beamline_observe::{Sources, Subject};

use super::help;
use super::place::{Place, Spot, View};
use super::sheet::{Column, Order, Sheet};

/// The row limit for lists that can be very long.
const MOST: usize = 500;

/// The options for loading a page. They select the rows of lists that are too long to load in full.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wish {
    pub(crate) order: Option<Order>,
    /// Text that the rows must contain.
    pub(crate) search: String,
    /// Whether the messages, dictionary and state of a process may be shown.
    pub(crate) reveal: bool,
}

impl Wish {
    fn order(&self, view: View) -> Order {
        self.order.or(order(view)).unwrap_or(Order { column: 0, descending: false })
    }
}

/// Returns the default sort order of a view.
pub(crate) fn order(view: View) -> Option<Order> {
    let by = |columns: &[Column], key: &str| {
        let column = columns.iter().position(|column| column.key == key)?;
        Some(Order::by(columns, column))
    };
    match view {
        View::Nodes => by(cluster::NODES, "node"),
        View::Processes => by(processes::COLUMNS, "reductions"),
        View::Network => by(network::COLUMNS, "received"),
        View::Tables => by(tables::COLUMNS, "memory"),
        View::Distribution => by(distribution::COLUMNS, "peer"),
        View::Applications | View::Load | View::Checks | View::Events => None,
    }
}

/// Loads the content of a page.
pub(crate) async fn load(sources: &Sources, spot: &Spot, wish: &Wish) -> Result<Sheet, Trouble> {
    let node = &spot.node;
    match &spot.place {
        Place::View(View::Nodes) | Place::Choice => Ok(cluster::nodes(&sources.cluster().await)),
        Place::View(View::Events) => Ok(cluster::events(sources)),
        Place::View(View::Load) => load::load(sources, node).await,
        Place::View(View::Checks) => Ok(checks::checks(sources, node).await),
        Place::Help => Ok(help::sheet()),
        Place::View(View::Processes) => processes::processes(sources, &subject(sources, node).await?, wish).await,
        Place::View(View::Applications) => applications::applications(&subject(sources, node).await?).await,
        Place::View(View::Network) => network::network(&subject(sources, node).await?, wish).await,
        Place::View(View::Tables) => tables::tables(&subject(sources, node).await?, wish).await,
        Place::View(View::Distribution) => distribution::distribution(&subject(sources, node).await?).await,
        Place::Application(name) => applications::tree(&subject(sources, node).await?, name).await,
        Place::Process { pid, tab } => process::process(&subject(sources, node).await?, pid, *tab, wish.reveal).await,
    }
}

async fn subject<'a>(sources: &'a Sources, node: &'a NodeName) -> Result<Subject<'a>, Trouble> {
    Subject::of(sources, node).await.map_err(|trouble| match sources.departed(node).map(|gone| gone.member.reach) {
        // The reason why the node left is more useful than "not a member".
        Some(Reach::Down { why, .. }) if matches!(trouble, Trouble::Absent { .. }) => why,
        _ => trouble,
    })
}

/// Formats a total, such as `1 node` or `4 nodes`.
fn all(total: usize, singular: &str, plural: &str) -> String {
    count(total, total, singular, plural)
}

/// Formats a possibly partial count, such as `20 of 100 057 processes`.
fn count(shown: usize, total: usize, singular: &str, plural: &str) -> String {
    let number = |count: usize| super::sheet::plain_count(count as u64);
    let noun = if total == 1 { singular } else { plural };
    if shown == total {
        format!("{} {noun}", number(total))
    } else {
        format!("{} of {} {noun}", number(shown), number(total))
    }
}
