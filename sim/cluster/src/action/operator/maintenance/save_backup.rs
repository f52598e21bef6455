//! Saves a snapshot for a later restore, from a running member or from its directory.

use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::Operator;

pub(super) async fn run(site: &mut Site, member: Member, offline: bool) -> bool {
    let tools = site.run.tools();
    let epoch = site.model().open_epoch().filter(|_| site.amnesia(member).is_none());
    let saved = if offline {
        site.stop(&[member]).await;
        let saved = site
            .command(member, async move |settings, platform| tools.save(settings, platform).await)
            .await;
        site.start(&[member]);
        saved.map(|it| it.file)
    } else {
        let mut operator = Operator { run: &site.run, client: site.client.beside() };
        tokio::select! {
            biased;
            saved = operator.save(member) => saved,
            () = site.run.sleep(super::site::TIMEOUT) => None,
        }
    };
    let Some(file) = saved.filter(|file| tools.read_snapshot(file.clone()).is_ok()) else {
        return false;
    };
    site.backup = Some((file, epoch));
    true
}
