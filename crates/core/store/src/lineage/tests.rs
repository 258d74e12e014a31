use super::*;

const APART: Relation = Relation::Apart { shared: None };

/// After a bootstrap of three members.
fn founded() -> Lineage {
    Lineage::unmarked(Index(3), Term(1), 1)
}

/// After a put for each of the request ids, in the current term.
fn puts(from: &Lineage, requests: impl IntoIterator<Item = u32>) -> Lineage {
    let mut lineage = from.clone();
    for request in requests {
        let data = request.to_le_bytes().to_vec().into();
        lineage.push(&Entry { index: lineage.applied + 1, term: lineage.term, kind: EntryKind::Normal, data });
        lineage.revision += 1;
    }
    lineage
}

/// After an election and such puts.
fn term(from: &Lineage, term: Term, requests: impl IntoIterator<Item = u32>) -> Lineage {
    let mut lineage = from.clone();
    lineage.push(&Entry { index: from.applied + 1, term, kind: EntryKind::Normal, data: Default::default() });
    puts(&lineage, requests)
}

#[track_caller]
fn relation(one: &Lineage, other: &Lineage) -> Relation {
    assert_eq!(one.relation(other), other.relation(one));
    one.relation(other)
}

#[test]
fn a_revision_has_the_last_term_in_which_it_was_current() {
    let lineage = term(&term(&term(&founded(), Term(2), 1..=3), Term(3), []), Term(5), 4..=5);
    assert_eq!([0, 1, 2, 3, 4, 5, 6, 7].map(|revision| lineage.term_at(revision)), [5, 2, 2, 2, 5, 5, 5, 5].map(Term));
    assert_eq!(lineage.shortened(0).term_at(2), Term(5));
}

#[test]
fn a_lineage_continues_an_earlier_one_up_to_the_first_mark_that_it_has_not_seen() {
    let early = term(&founded(), Term(2), 1..=3);
    let same_term = puts(&early, 4..=5);
    let late = term(&same_term, Term(3), 6..=7);

    assert_eq!([6, 7].map(|revision| same_term.continues(&early, revision)), [true, false]);
    assert_eq!([6, 7].map(|revision| late.continues(&early, revision)), [true, false]);
    assert!(!late.continues(&founded(), 1));
    assert!(!early.continues(&late, 1));
}

#[test]
fn going_back_drops_the_later_marks() {
    let early = term(&founded(), Term(2), 1..=3);
    let late = term(&early, Term(3), 4..=5);

    assert_eq!(late.back_to(&Lineage::unmarked(early.applied, early.term, early.revision)), early);
    assert_eq!([puts(&early, 4..=5), late].map(|later| later.has_marks_of(&early)), [true, false]);
}

#[test]
fn a_member_that_lags_is_an_ancestor() {
    let early = term(&founded(), Term(2), 0..5);
    let late = term(&puts(&early, 5..9), Term(4), 9..20);
    for behind in [Lineage::default(), founded(), early] {
        assert!(behind.is_ancestor_of(&late), "{behind}");
        assert!(!late.is_ancestor_of(&behind), "{behind}");
    }
}

#[test]
fn a_second_bootstrap_is_apart_whichever_log_is_longer() {
    let first = term(&founded(), Term(2), 0..50);
    for count in [1, 50, 500] {
        assert_eq!(relation(&first, &term(&founded(), Term(2), 1_000..1_000 + count)), APART);
    }
}

#[test]
fn users_and_leases_belong_to_the_origin() {
    let [empty, one, two] = [0, 7, 8].map(|hash| founded().with_data_hash(hash));
    assert!(empty.is_blank() && one.is_fresh_restore() && !one.is_blank());
    assert_eq!(relation(&term(&one, Term(2), 0..5), &two), APART);
    assert_eq!(one.to_string().parse(), Ok(one));
    assert_eq!("3.1.1,1.0".parse::<Lineage>().map(|short| short.is_native()), Ok(false));
}

#[test]
fn a_saved_lineage_completes_only_a_later_state() {
    let saved = term(&founded(), Term(2), 0..5);
    let imported = Lineage::unmarked(Index(20), Term(2), 17).continuing(Some(&saved));
    assert!(saved.is_ancestor_of(&imported) && !imported.is_native());
    let upgraded = term(&Lineage::unmarked(Index(20), Term(4), 17), Term(5), 0..1).continuing(Some(&saved));
    assert_eq!((upgraded.id(), relation(&saved, &upgraded)), (saved.id(), Relation::Unknown));
    assert!(!Lineage::unmarked(Index(6), Term(2), 2).continuing(Some(&saved)).has_origin());
}

#[test]
fn a_fork_names_the_last_shared_revision() {
    let shared = term(&founded(), Term(2), 0..10);
    let fork = term(&shared, Term(3), 100..200);
    // The other side has continued the old term, by one entry or by many, or has used the same new term.
    for other in [puts(&shared, 10..11), puts(&shared, 10..500), term(&shared, Term(3), 10..20)] {
        assert_eq!(relation(&fork, &other), Relation::Apart { shared: Some(11) }, "{other}");
    }
}

#[test]
fn a_restore_is_apart_from_its_source_and_never_an_ancestor() {
    let source = term(&founded(), Term(2), 0..50);
    let restored = Lineage::unmarked(Index(3), Term(1), 40);
    assert!(restored.is_fresh_restore() && !founded().is_fresh_restore());
    assert_eq!(relation(&source, &restored), APART);
    let (once, twice) = (term(&restored, Term(2), 60..70), term(&restored, Term(2), 70..80));
    assert_eq!(relation(&restored, &once), Relation::Unknown);
    assert_eq!(relation(&once, &twice), APART);
}

#[test]
fn an_upgraded_member_is_compared_from_its_next_term_on() {
    let complete = term(&founded(), Term(2), 0..50);
    let upgraded = puts(&Lineage::unmarked(Index(30), Term(2), 27), 26..50);
    assert_eq!(relation(&complete, &upgraded), Relation::Unknown);
    assert_eq!(relation(&term(&complete, Term(3), 50..60), &term(&upgraded, Term(3), 50..55)), Relation::Same);
    assert_eq!(relation(&term(&complete, Term(3), 50..60), &term(&upgraded, Term(3), 70..75)), APART);
    assert_eq!(relation(&term(&founded(), Term(3), 100..200), &upgraded), APART, "the terms contradict each other");
}

#[test]
fn the_marks_are_bounded_and_the_origin_outlasts_them() {
    let early = term(&founded(), Term(2), 0..1);
    let late = (3..1_000).fold(early.clone(), |lineage, number| term(&lineage, Term(number), [number as u32]));
    assert_eq!((late.marks.len(), late.id()), (MARKS_MAX, early.id()));
    assert_eq!(relation(&early, &late), Relation::Unknown);
    assert_eq!(relation(&term(&founded(), Term(2), 7..8), &late.shortened(2)), APART);
}

#[test]
fn marks_that_an_older_build_has_not_continued_are_dropped() {
    let (open, closed) = (term(&founded(), Term(2), []), term(&founded(), Term(2), 0..1));
    assert_eq!(closed.at(Index(54), Term(2), 51), puts(&closed, 1..50));
    let later = closed.at(Index(54), Term(3), 51);
    assert!(!later.has_marks() && later.id() == closed.id() && !later.is_native());
    assert_eq!(open.at(Index(4), Term(2), 1), open);
    assert_eq!(open.at(Index(5), Term(2), 2), Lineage::unmarked(Index(5), Term(2), 2));
}

#[test]
fn the_text_is_parsed_again() {
    let lineage = term(&term(&founded(), Term(2), 0..3), Term(5), 3..9);
    assert_eq!(lineage.to_string().parse(), Ok(lineage));
    for text in ["1.2.3,4.5", "1.2.3,4.5.6.0", "1.2.3,4.5.0.1", "1.2.3,4.5.6.1,7.2.3.9"] {
        assert_eq!(text.parse::<Lineage>().unwrap().to_string(), text);
    }
    for text in ["", "1.2.3", "1.2,0.0", "1.2.3,0.0,", "1.2.3,0.0,5.2.1.0,4.2.1.0", "1.2.x,0.0"] {
        assert_eq!(text.parse::<Lineage>(), Err(Malformed), "{text}");
    }
}
