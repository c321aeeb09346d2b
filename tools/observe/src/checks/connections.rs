//! Turns what the nodes report about each other into one finding per cause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use beamline_node::NodeName;

use super::check::{Check, Evidence};
use super::inspector::Outcomes;
use super::lost_nodes::is_tool;
use super::silence::{SILENCE, Silence};
use crate::event::EventKind;
use crate::rules::finding::{Finding, list};
use crate::sampler::Cluster;
use crate::state::{Member, Reachability};

/// Pairs of nodes, each in both orders.
type Pairs<'a> = BTreeMap<&'a NodeName, BTreeSet<&'a NodeName>>;

pub(super) fn findings(cluster: &Cluster, outcomes: &BTreeMap<NodeName, Outcomes>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut down = BTreeSet::new();
    for member in cluster.members.iter().chain(&cluster.absent) {
        // A control script's node is gone before it has met the others.
        if is_tool(&member.name) && !cluster.absent.iter().any(|target| target.name == member.name) {
            down.insert(&member.name);
        } else if let Reachability::Down { why, since } = &member.reach {
            let is_member = cluster.members.iter().any(|other| other.name == member.name);
            let state = if is_member { "does not respond" } else { "is down" };
            let finding = Finding::for_doctor(&member.name, "down", format!("{state}: {why}"));
            findings.push(finding.error_if(true).since(SystemTime::now() - since.elapsed()));
            down.insert(&member.name);
        }
    }

    let mut missing = Pairs::new();
    for member in &cluster.members {
        for other in member.missing.keys().filter(|other| member.lacks(other, cluster.at)) {
            add_pair(&mut missing, &member.name, other);
        }
    }
    let mut broken = silent_pairs(outcomes);
    for (node, others) in &missing {
        broken.entry(node).or_default().extend(others);
    }
    // A node that is down explains all of its links.
    remove(&mut broken, |one, other| down.contains(one) || down.contains(other));
    let mut explained: BTreeSet<&str> = down.iter().map(|node| node.as_str()).collect();
    explained.extend(broken.keys().map(|node| node.as_str()));
    for (side, others) in cuts(broken) {
        let is_closed = side.iter().all(|node| missing.get(node).is_some_and(|lacks| lacks.is_superset(&others)));
        findings.push(cut_finding(&side, &others, is_closed));
    }
    findings.extend(discovery(&cluster.members, &explained));
    findings
}

fn add_pair<'a>(pairs: &mut Pairs<'a>, one: &'a NodeName, other: &'a NodeName) {
    pairs.entry(one).or_default().insert(other);
    pairs.entry(other).or_default().insert(one);
}

fn remove(pairs: &mut Pairs<'_>, matches: impl Fn(&NodeName, &NodeName) -> bool) {
    pairs.retain(|one, others| {
        others.retain(|other| !matches(one, other) && !matches(other, one));
        !others.is_empty()
    });
}

fn silent_pairs(outcomes: &BTreeMap<NodeName, Outcomes>) -> Pairs<'_> {
    let evidence = |node: &NodeName| Some(&outcomes.get(node)?.get(Silence::TOPIC)?.evidence);
    let mut pairs = Pairs::new();
    for node in outcomes.keys() {
        match evidence(node) {
            // A peer that has left since the ping is reported as such.
            Some(Evidence::Silent(peers)) => {
                for peer in peers.iter().filter(|peer| outcomes.contains_key(peer)) {
                    add_pair(&mut pairs, node, peer);
                }
            }
            Some(Evidence::Traffic(ends)) => {
                for (peer, end) in ends {
                    if let Some(Evidence::Traffic(other_ends)) = evidence(peer)
                        && other_ends.get(node).is_some_and(|other_end| end.is_lost_on(*other_end))
                    {
                        add_pair(&mut pairs, node, peer);
                    }
                }
            }
            _ => {}
        }
    }
    pairs
}

/// Explains broken links by few cuts. Each separates some nodes, usually one, from some others.
fn cuts(mut broken: Pairs<'_>) -> Vec<(Vec<&NodeName>, BTreeSet<&NodeName>)> {
    let mut cuts = Vec::new();
    loop {
        let mut sides: BTreeMap<&BTreeSet<&NodeName>, Vec<&NodeName>> = BTreeMap::new();
        for (node, others) in &broken {
            sides.entry(others).or_default().push(node);
        }
        let largest = sides.into_iter().max_by_key(|(others, side)| (side.len() * others.len(), others.len()));
        let Some((others, side)) = largest.map(|(others, side)| (others.clone(), side)) else { return cuts };
        remove(&mut broken, |one, _| side.contains(&one));
        cuts.push((side, others));
    }
}

fn cut_finding(side: &[&NodeName], others: &BTreeSet<&NodeName>, is_closed: bool) -> Finding {
    let node = side[0];
    let mut what = match is_closed {
        true => format!("not connected to {}", list(others)),
        false => format!("silent towards {} for {} s or more; the network may be cut", list(others), SILENCE.as_secs()),
    };
    if side.len() > 1 {
        what += &format!(", and the same goes for {}", list(&side[1..]));
    }
    let other = others.first().map(ToString::to_string).unwrap_or_default();
    Finding::warning(node, format!("lacks {other}"), what, format!("beamline doctor {node} {other}")).error_if(true)
}

/// Reports each failing topology and each peer that cannot be dialed once, however many nodes are affected.
fn discovery(members: &[Member], explained: &BTreeSet<&str>) -> Vec<Finding> {
    let mut failures: BTreeMap<&str, (&str, Vec<&NodeName>)> = BTreeMap::new();
    let mut undialed: BTreeMap<&str, (&str, Vec<&NodeName>)> = BTreeMap::new();
    for member in members.iter().filter(|member| member.reach == Reachability::Up) {
        for topology in member.topologies() {
            if let Some(error) = &topology.last_error {
                failures.entry(&topology.name).or_insert((error, Vec::new())).1.push(&member.name);
            }
            for peer in topology.peers.iter().filter(|it| it.state != "connected" && !explained.contains(&*it.node)) {
                if let Some(failure) = &peer.last_failure {
                    undialed.entry(&peer.node).or_insert((failure, Vec::new())).1.push(&member.name);
                }
            }
        }
    }
    let also = |nodes: &[&NodeName]| match nodes {
        [_, others @ ..] if !others.is_empty() => format!("; also on {}", list(others)),
        _ => String::new(),
    };
    let mut findings = Vec::new();
    for (topology, (error, nodes)) in failures {
        let what = format!("discovery failed for topology {topology}: {error}{}", also(&nodes));
        let advice = format!("beamline cluster status {}", nodes[0]);
        findings.push(Finding::warning(nodes[0], format!("topology {topology}"), what, advice).error_if(true));
    }
    for (peer, (reason, nodes)) in undialed {
        let what = EventKind::DialFailed { peer: peer.to_owned(), reason: reason.to_owned() }.text() + &also(&nodes);
        findings.push(Finding::warning(nodes[0], format!("dial {peer}"), what, format!("beamline doctor {peer}")));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes broken links such as `ab`, and returns the cuts such as `a|bc`.
    fn explain(links: &str) -> Vec<String> {
        let names: BTreeMap<char, NodeName> = ('a'..='e').map(|it| (it, format!("{it}@h").parse().unwrap())).collect();
        let mut broken = Pairs::new();
        for link in links.split(' ') {
            let ends: Vec<char> = link.chars().collect();
            add_pair(&mut broken, &names[&ends[0]], &names[&ends[1]]);
        }
        let letters = |nodes: Vec<&NodeName>| nodes.iter().map(|node| node.alive()).collect::<String>();
        cuts(broken)
            .into_iter()
            .map(|(side, others)| format!("{}|{}", letters(side), letters(Vec::from_iter(others))))
            .collect()
    }

    #[test]
    fn each_cause_is_one_cut() {
        assert_eq!(explain("ab"), ["a|b"]);
        assert_eq!(explain("ca cb cd ce"), ["c|abde"]);
        assert_eq!(explain("ad ae bd be cd ce"), ["de|abc"]);
        assert_eq!(explain("ea eb ec ed ab"), ["e|abcd", "a|b"]);
    }
}
