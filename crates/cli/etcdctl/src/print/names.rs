//! Listings for a terminal.
//!
//! `out` escapes the finished text, but keeps its line breaks. The names in a listing are escaped before the layout, so
//! that a name cannot add a row or shift the columns of a table.

use syntax::go::quote::escape_controls;

use super::Answer;

/// A copy of a listing with all control characters escaped. `None` for other answers.
pub fn escaped(answer: &Answer) -> Option<Answer> {
    let escape = |text: &mut String| *text = escape_controls(text.as_bytes(), &[]);
    let mut answer = match answer {
        Answer::Members(_) | Answer::Users(_) | Answer::Roles(_) | Answer::User(..) => answer.clone(),
        Answer::Health(_) | Answer::Status(_) | Answer::HashKv(_) => answer.clone(),
        _ => return None,
    };
    match &mut answer {
        Answer::Members(list) => {
            for member in &mut list.members {
                member.peer_urls.iter_mut().chain(&mut member.client_urls).chain([&mut member.name]).for_each(escape);
            }
        }
        Answer::Users(list) => list.users.iter_mut().for_each(escape),
        Answer::Roles(list) => list.roles.iter_mut().for_each(escape),
        Answer::User(_, user) => user.roles.iter_mut().for_each(escape),
        Answer::Health(all) => all.iter_mut().flat_map(|one| [&mut one.endpoint, &mut one.error]).for_each(escape),
        Answer::Status(all) => {
            all.iter_mut().flat_map(|(endpoint, status)| status.errors.iter_mut().chain([endpoint])).for_each(escape);
        }
        Answer::HashKv(all) => all.iter_mut().map(|(endpoint, _)| endpoint).for_each(escape),
        _ => {}
    }
    Some(answer)
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{Member, MemberListResponse};

    use super::*;

    #[test]
    fn a_name_cannot_add_a_row_or_shift_a_column() {
        let member = Member { name: "a\nb".into(), peer_urls: vec!["\x1b[2J".into()], ..Member::default() };
        let list = Answer::Members(MemberListResponse { members: vec![member], header: None });
        let table = crate::print::rows::table(&escaped(&list).unwrap()).unwrap();
        let widths: Vec<usize> = table.lines().map(|line| line.chars().count()).collect();
        assert_eq!(widths, [widths[0]; 5], "{table}");
        assert!(table.contains(r" a\nb │") && table.contains(r" \x1b[2J │"), "{table}");
    }
}
