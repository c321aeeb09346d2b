//! Process aliases: references that can be used to send to a process until they are deactivated.

use beamline_term::Reference;

use super::{LinkTable, Watch};

/// The rule that deactivates an alias, matching the options of `erlang:alias/1` and `monitor/3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Alias {
    /// The alias stays active until it is removed: `explicit_unalias`.
    Explicit,
    /// The first message deactivates the alias: `reply`.
    Reply,
    /// The alias is deactivated when its monitor is removed: `{alias, demonitor}`.
    Demonitor,
    /// Like `Demonitor`, but the first message also removes both the alias and the monitor: `{alias, reply_demonitor}`.
    ReplyDemonitor,
}

/// The side effects of delivering a message to an alias.
#[derive(Debug)]
pub struct AliasDelivery<L> {
    /// Whether the message deactivated the alias.
    pub spent: bool,
    /// The monitor that was removed with the alias. The caller must send DEMONITOR for it.
    pub unwatched: Option<Watch<L>>,
}

impl<L: Clone + PartialEq> LinkTable<L> {
    /// Makes `reference` an alias of the process.
    pub fn alias(&mut self, reference: Reference, alias: Alias) {
        self.aliases.insert(reference, alias);
    }

    /// Deactivates an alias. Returns false if `reference` is not an active alias.
    pub fn unalias(&mut self, reference: &Reference) -> bool {
        self.aliases.remove(reference).is_some()
    }

    /// Handles a message sent to an alias. Returns `None` if the alias is not active, in which case the message is
    /// dropped.
    pub fn deliver_to_alias(&mut self, reference: &Reference) -> Option<AliasDelivery<L>> {
        match self.aliases.get(reference)? {
            Alias::Explicit | Alias::Demonitor => Some(AliasDelivery { spent: false, unwatched: None }),
            Alias::Reply => {
                self.aliases.remove(reference);
                Some(AliasDelivery { spent: true, unwatched: None })
            }
            Alias::ReplyDemonitor => {
                self.aliases.remove(reference);
                Some(AliasDelivery { spent: true, unwatched: self.watches.remove(reference) })
            }
        }
    }

    /// Returns true if `reference` is an active alias of this process.
    pub fn is_alias(&self, reference: &Reference) -> bool {
        self.aliases.get(reference).is_some()
    }

    pub(super) fn remove_monitor_alias(&mut self, reference: &Reference) {
        if let Some(Alias::Demonitor | Alias::ReplyDemonitor) = self.aliases.get(reference) {
            self.aliases.remove(reference);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::Target;
    use beamline_term::{Creation, Origin, atom};

    fn table_with(alias: Alias) -> (LinkTable<u8>, Reference) {
        let origin = Origin::new(atom("a@h"), Creation::new(1));
        let reference = Reference::at(&origin, &[1, 2, 3]).unwrap();
        let mut table = LinkTable::default();
        let watch = Watch { target: Target::Name(atom("x")), node: atom("b@h"), line: Some(1), tag: None };
        table.watch(reference.clone(), watch);
        table.alias(reference.clone(), alias);
        (table, reference)
    }

    #[test]
    fn each_alias_kind_is_deactivated_by_its_rule() {
        // The number of entries left after a message, a demonitor and a DOWN. The monitor and the alias count as one
        // each.
        let cases = [
            (Alias::Explicit, [2, 1, 1]),
            (Alias::Reply, [1, 1, 1]),
            (Alias::Demonitor, [2, 0, 0]),
            (Alias::ReplyDemonitor, [0, 0, 0]),
        ];
        for (alias, [message, demonitor, down]) in cases {
            let (mut table, reference) = table_with(alias);
            assert!(table.deliver_to_alias(&reference).is_some());
            assert_eq!(table.len(), message, "{alias:?} after a message");
            let (mut table, reference) = table_with(alias);
            table.unwatch(&reference);
            assert_eq!(table.len(), demonitor, "{alias:?} after demonitor");
            let (mut table, reference) = table_with(alias);
            assert!(table.down(&reference, Some(&1)).is_some());
            assert_eq!(table.len(), down, "{alias:?} after DOWN");
        }
    }

    #[test]
    fn first_reply_removes_the_monitor_and_second_is_dropped() {
        let (mut table, reference) = table_with(Alias::ReplyDemonitor);
        let delivery = table.deliver_to_alias(&reference).unwrap();
        assert!(delivery.spent && delivery.unwatched.is_some());
        assert!(table.deliver_to_alias(&reference).is_none());
    }
}
