//! Saves a snapshot for a later restore, from a running member or from its directory.

use super::site::Site;
use crate::actions::operator::Operator;
use crate::backup_file::{read, save_directory};
use crate::member::Member;

pub(super) async fn run(site: &mut Site, member: Member, offline: bool) -> bool {
    let epoch = site.model().open_epoch().filter(|_| site.amnesia(member).is_none());
    let saved = if offline {
        site.stop(&[member]).await;
        let saved = site
            .command(member, async |config, platform| save_directory(&config, platform).await)
            .await;
        site.start(&[member]);
        saved.map(|(file, _)| file)
    } else {
        let mut operator = Operator { run: &site.run, client: site.client.beside() };
        tokio::select! {
            biased;
            saved = operator.save(member) => saved,
            () = site.run.sleep(super::site::TIMEOUT) => None,
        }
    };
    let Some(file) = saved.filter(|file| read(file.clone()).is_ok()) else { return false };
    site.backup = Some((file, epoch));
    true
}
