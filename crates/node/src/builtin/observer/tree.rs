//! The process tree for the Applications tab: parents and their children, rooted at the `user` process.
//!
//! Processes spawned by a peer have a remote group leader and are left out, like on the BEAM.

use std::collections::{HashMap, HashSet, VecDeque};

use beamline_term::{Pid, Term};

use crate::process::{ProcessInfo, Processes};

/// The size limit of the tree. A larger one would be unreadable and keep observer busy for minutes.
const MAX_PROCESSES: usize = 1000;

struct TreeNode {
    pid: Pid,
    name: String,
    links: Vec<Pid>,
}

/// Returns `{RootName, [{Pid, Name}], [{ParentName, ChildName}], [{Name, Name}]}`. The last list holds the links that
/// are not between parent and child. Names are charlists. `excluded` is the process that builds the tree.
pub(super) fn build(processes: &Processes, excluded: &Pid) -> Term {
    let infos: Vec<(Pid, ProcessInfo)> = processes
        .table()
        .in_order()
        .into_iter()
        .filter_map(|process| Some((process.pid.clone(), process.info()?)))
        .filter(|(pid, info)| info.group_leader == *processes.caller() && pid != excluded)
        .collect();
    let known: HashSet<&Pid> = infos.iter().map(|(pid, _)| pid).collect();
    let mut children: HashMap<&Pid, Vec<&(Pid, ProcessInfo)>> = HashMap::new();
    for entry in infos.iter().filter(|(pid, _)| pid != processes.caller()) {
        // The parent may have exited.
        let parent = Some(&entry.1.parent).filter(|parent| known.contains(parent)).unwrap_or(processes.caller());
        children.entry(parent).or_default().push(entry);
    }
    let root = infos.iter().find(|(pid, _)| pid == processes.caller());
    let Some(root) = root else { return (Term::nil(), Term::nil(), Term::nil(), Term::nil()).into() };
    let mut drawn: Vec<TreeNode> = Vec::new();
    let mut edges = Vec::new();
    let mut next = VecDeque::from([(None, root)]);
    while let Some((parent, (pid, info))) = next.pop_front() {
        let index = drawn.len();
        if let Some(parent) = parent {
            edges.push((parent, index));
        }
        drawn.push(TreeNode { pid: pid.clone(), name: label(pid, info), links: info.links.clone() });
        let remaining = MAX_PROCESSES.saturating_sub(drawn.len() + next.len());
        let below = children.get(pid).into_iter().flatten();
        next.extend(below.take(remaining).map(|child| (Some(index), *child)));
    }
    let names = |(one, other): (usize, usize)| match (drawn.get(one), drawn.get(other)) {
        (Some(one), Some(other)) => Some((Term::charlist(&one.name), Term::charlist(&other.name)).into()),
        _ => None,
    };
    let processes = drawn.iter().map(|process| (process.pid.clone(), Term::charlist(&process.name)).into());
    (
        drawn.first().map_or_else(Term::nil, |root| Term::charlist(&root.name)),
        Term::list(processes),
        Term::list(edges.iter().copied().filter_map(names)),
        Term::list(other_links(&drawn, &edges).into_iter().filter_map(names)),
    )
        .into()
}

/// Returns each link that is not between parent and child, once.
fn other_links(drawn: &[TreeNode], edges: &[(usize, usize)]) -> Vec<(usize, usize)> {
    let indices: HashMap<&Pid, usize> =
        drawn.iter().enumerate().map(|(index, process)| (&process.pid, index)).collect();
    let tree: HashSet<&(usize, usize)> = edges.iter().collect();
    let all = drawn.iter().enumerate().flat_map(|(index, process)| {
        let links = process.links.iter().filter_map(|peer| indices.get(peer));
        links.map(move |other| (index, *other))
    });
    // Children come after their parents, so a tree edge always goes from the lower index to the higher one.
    all.filter(|link| link.0 < link.1 && !tree.contains(link)).collect()
}

/// Returns the registered name, or the pid in local notation.
fn label(pid: &Pid, info: &ProcessInfo) -> String {
    info.name.as_ref().map_or_else(|| format!("<0.{}.{}>", pid.id(), pid.serial()), |name| name.as_str().to_owned())
}
