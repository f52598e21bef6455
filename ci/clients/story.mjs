// Exercises mettled with the etcd3 client of npm. See docs/contributing/testing.md.

import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const { Etcd3 } = createRequire(`${process.cwd()}/node/`)('etcd3');
const client = new Etcd3({ hosts: `http://${process.env.ENDPOINT}` });

await client.put('node/a').value('1');
assert.equal(await client.get('node/a').string(), '1');
const swap = (from, to) =>
  client.if('node/a', 'Value', '==', from).then(client.put('node/a').value(to)).commit();
assert.equal((await swap('1', '2')).succeeded, true);
assert.equal((await swap('1', '3')).succeeded, false);

const watcher = await client.watch().prefix('node/watched/').create();
const seen = [];
watcher.on('put', (kv) => seen.push(`put ${kv.value}`));
watcher.on('delete', (kv) => seen.push(`delete ${kv.key}`));
await client.put('node/watched/x').value('seen');
await client.delete().key('node/watched/x');
for (let tries = 0; seen.length < 2 && tries < 100; tries++) await sleep(20);
assert.deepEqual(seen, ['put seen', 'delete node/watched/x']);
await watcher.cancel();

const [kept, ends] = [client.lease(2), client.lease(2, { autoKeepAlive: false })];
await kept.put('node/kept').value('k');
await ends.put('node/ends').value('e');
await sleep(3600);
assert.equal(await client.get('node/kept').string(), 'k');
assert.equal(await client.get('node/ends').string(), null);
await kept.revoke();
assert.equal(await client.get('node/kept').string(), null);

const { members } = await client.cluster.memberList({});
assert.deepEqual(members.map((member) => member.name), ['default']);
assert.equal((await client.maintenance.status()).leader, members[0].ID);
assert.equal((await client.delete().prefix('node/')).deleted, '1');

await (await client.user('root').create('node')).addRole('root');
await client.auth.authEnable();
await assert.rejects(client.put('node/a').value('anonymous').exec(), /user name is empty/);
const auth = { username: 'root', password: 'node' };
const root = new Etcd3({ hosts: `http://${process.env.ENDPOINT}`, auth });
await root.lock('node/lock').do(() => assert.rejects(root.lock('node/lock').acquire(), /Failed to acquire/));
const election = root.election('node/election');
const campaign = await election.campaign('first').wait();
assert.equal(await election.leader(), 'first');
await campaign.resign();
await root.auth.authDisable();
root.close();
await client.user('root').delete();
client.close();
console.log('node etcd3: ok');
