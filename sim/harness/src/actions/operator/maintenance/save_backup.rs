//! Saves a snapshot for a later restore, from a running member or from its directory.

use std::sync::Arc;

use mettle_platform::{Platform, blocking};
use mettle_server::{config::Config, etcd_file::Writer, server};

use super::site::Site;
use crate::actions::operator::Operator;
use crate::backup_file::{read, write};
use crate::member::Member;

pub(super) async fn run(site: &mut Site, member: Member, offline: bool) -> bool {
    let epoch = site.model().open_epoch().filter(|_| site.amnesia(member).is_none());
    let saved = if offline {
        site.stop(&[member]).await;
        let saved = site.command(member, save_directory).await;
        site.start(&[member]);
        saved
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

async fn save_directory(config: Config, platform: &Platform) -> Option<Vec<u8>> {
    let store = server::open_stopped(&config, platform).await.ok()?.store;
    blocking(&platform.disk, move || write(Writer::begin(Arc::new(store)))).await.ok()
}
