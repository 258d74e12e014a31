//! What rules do to packets.

use super::*;

#[test]
fn packets_are_routed_by_destination_address() {
    let mut packet = [0; 40];
    packet[0] = 0x45;
    for (node, last) in [(0, 1), (2, 3), (3, 100)] {
        packet[16..20].copy_from_slice(&[10, 77, 0, last]);
        assert_eq!(target(&packet, 3), Some(node));
    }
    packet[19] = 4;
    assert_eq!(target(&packet, 3), None, "no node has that address");
    packet[0] = 0x60;
    assert_eq!(target(&packet, 3), None, "not IPv4");
    assert_eq!(target(&packet[..19], 3), None, "no header");
}

#[test]
fn actions_are_combined() {
    let mut rng = Rng::with_seed(1);
    let mut apply = |actions: &[Action]| match delivery(rules(actions).iter(), b"", &mut rng) {
        Delivery::Copies(copies) => copies,
        delivery @ Delivery::Reset(..) => panic!("{delivery:?}"),
    };
    assert_eq!(apply(&[]), [Duration::ZERO]);
    assert_eq!(apply(&[delay(5), delay(7)]), [Duration::from_millis(12)]);
    assert_eq!(apply(&[delay(5), Action::Duplicated(100)]), [Duration::from_millis(5); 2]);
    assert!(apply(&[Action::Duplicated(100), Action::Cut]).is_empty());
    assert!(apply(&[Action::Lost(100)]).is_empty());
    let half = (0..1000).filter(|_| apply(&[Action::Lost(50)]).is_empty()).count();
    assert!((400..600).contains(&half), "{half} of 1000");
}

/// A TCP segment with two bytes of data. Its checksums are not verified.
const DATA: [u8; 42] = {
    let mut packet = [0; 42];
    (packet[0], packet[3], packet[9]) = (0x45, 42, 6);
    (packet[32], packet[33]) = (0x50, 16);
    packet
};

#[test]
fn a_reset_is_delayed_like_its_packet() {
    let mut rng = Rng::with_seed(1);
    let mut apply = |actions: &[Action], packet: &[u8]| delivery(rules(actions).iter(), packet, &mut rng);
    let resets = reset::within(&DATA).expect("it holds data");
    assert_eq!(apply(&[delay(5), Action::Reset(100)], &DATA), Delivery::Reset(Duration::from_millis(5), resets));
    assert_eq!(apply(&[delay(5), Action::Reset(100)], &DATA[..40]), Delivery::Copies(vec![Duration::from_millis(5)]));
}

#[test]
fn only_affected_packets_count() {
    let mut rng = Rng::with_seed(1);
    let mut effects_of = |actions: &[Action]| {
        let rules = rules(actions);
        delivery(rules.iter(), &DATA, &mut rng);
        rules.iter().map(|rule| rule.effects.count()).collect::<Vec<_>>()
    };
    assert_eq!(effects_of(&[delay(5), Action::Duplicated(100), Action::Duplicated(0), Action::Lost(0)]), [1, 1, 0, 0]);
    assert_eq!(effects_of(&[delay(5), Action::Duplicated(100), Action::Cut, Action::Cut]), [0, 0, 1, 1]);
    assert_eq!(effects_of(&[Action::Lost(100), delay(5)]), [1, 0]);
    assert_eq!(effects_of(&[delay(5), Action::Reset(100), Action::Reset(100)]), [0, 1, 0]);
    assert_eq!(effects_of(&[Action::Reset(100), Action::Cut]), [0, 1]);
}

#[test]
fn the_first_data_packet_always_causes_a_reset() {
    let mut rng = Rng::with_seed(1);
    let rules = rules(&[Action::Reset(0), delay(5)]);
    let mut resets = |packet: &[u8]| matches!(delivery(rules.iter(), packet, &mut rng), Delivery::Reset(..));
    assert_eq!([resets(&DATA[..40]), resets(&DATA), resets(&DATA)], [false, true, false]);
    assert_eq!([rules[0].effects.count(), rules[1].effects.count()], [1, 2]);
}

fn delay(base: u64) -> Action {
    Action::Delay { base: Duration::from_millis(base), jitter: Duration::ZERO }
}

fn rules(actions: &[Action]) -> Vec<Rule> {
    actions.iter().map(|&action| Rule { links: Vec::new(), action, effects: EffectCounter::default() }).collect()
}
