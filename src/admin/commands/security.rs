//! `security`: the encryption and the access keys of every member, from its metrics.

use futures_util::future::join_all;
use slipring_messages::admin::{DescribeNodes, NodeRow, ReadMetrics};

use crate::answer::{Answer, Format};
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::metrics::MetricsView;
use crate::view::security::{MemberSecurity, Security, SecurityView};

pub(crate) async fn run(session: &Session, format: Format) -> Result<Answer, Failure> {
    let members = session.link.ask(&DescribeNodes).await?;
    let view = SecurityView(join_all(members.iter().map(|member| of_member(session, member))).await);
    let unknown = members.iter().zip(&view.0).filter(|(_, row)| row.security.is_none());
    let notes = join_all(unknown.map(|(member, _)| why_unknown(session, member))).await;
    Ok(notes.into_iter().fold(Answer::of(&view, format), Answer::note))
}

async fn why_unknown(session: &Session, member: &NodeRow) -> String {
    let NodeRow { name, address, .. } = member;
    let guess = || format!("{name} did not answer: `--connect {address} status` says more");
    session.tls_warning(member).await.unwrap_or_else(guess)
}

async fn of_member(session: &Session, member: &NodeRow) -> MemberSecurity {
    let metrics = session.ask_member(member, &ReadMetrics).await.map(|text| MetricsView::new(&text, None));
    MemberSecurity { node: member.name.to_string(), security: metrics.as_ref().and_then(Security::from_metrics) }
}
