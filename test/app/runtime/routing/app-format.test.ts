// A host must store and send nothing in an app whose format it does not know, however it comes to meet one.
import { describe, expect, it } from 'vitest'
import { checkApp, deleteApp } from '../../../../src/app/index.js'
import { keys, registryChange, type ShardRecord, shardNumber } from '../../../../src/app/model/entity/rows.js'
import { HOST_PROTOCOL_VERSION } from '../../../../src/app/runtime/base/messages.js'
import { readRegistry } from '../../../../src/app/runtime/routing/registry.js'
import { PROTOCOL } from '../../../../src/browser/protocol.js'
import { clusterIdOf } from '../../../../src/client/cluster-id.js'
import type { Holdfast } from '../../../../src/client/index.js'
import { deployKeys } from '../../../../src/common/base/app-keys.js'
import { APP_FORMAT, OLDEST_HOSTED } from '../../../../src/common/base/library.js'
import { errorOf, List, scenario, take } from '../entities/fixtures.js'

const NEXT_FORMAT = APP_FORMAT + 1
const REFUSAL = new RegExp(`the app test has format ${NEXT_FORMAT}.*upgrade Holdfast in this process`)
const HOST = { name: 'test', modules: [List] }

const formatOf = async (db: Holdfast) => (await readRegistry(db, 'test')).format.number

/** Does what a later version's `finalize-upgrade` does if it has overlooked a host. */
async function raiseFormat(db: Holdfast): Promise<void> {
  await db.batch([{ put: keys.format('test'), value: NEXT_FORMAT }, registryChange('test')], { codec: 'msgpack' })
}

it('the numbers of the protocols are those of 0.7.0, because they only grow', () => {
  expect(HOST_PROTOCOL_VERSION).toBe(8)
  expect(PROTOCOL).toBe('holdfast.v2')
})

describe('the format of an app', () => {
  it('is that of the host that creates the app', () =>
    scenario({}, async ({ cluster: { db } }) => {
      expect(await db.get(keys.format('test'))).toBe(APP_FORMAT)
    }))

  it.each([
    ['that of the deployer that has created the app', { format: NEXT_FORMAT }, NEXT_FORMAT],
    ["the oldest that is hosted if the app's home names none", {}, OLDEST_HOSTED.format],
  ])('is %s', (_, home, format) =>
    scenario({ hosts: 0 }, async ({ cluster }) => {
      const { db } = cluster
      await db.put(deployKeys.home('test'), { cluster: await clusterIdOf(db), ...home }, { codec: 'msgpack' })
      await errorOf(cluster.host(HOST))
      expect(await db.get(keys.format('test'))).toBe(format)
    }),
  )

  it('is stored once by hosts that start together', () =>
    scenario({ hosts: 0 }, async ({ cluster, app }) => {
      await Promise.all([cluster.host(HOST), cluster.host(HOST), cluster.host(HOST)])
      expect(await formatOf(cluster.db)).toBe(APP_FORMAT)
      expect(await app.entity(List, 'a').add(1)).toBe(1)
    }))

  it('ends with the app', () =>
    scenario({}, async ({ cluster, hosts: [host] }) => {
      await host!.close()
      await raiseFormat(cluster.db)
      await deleteApp(cluster.db, 'test')
      await cluster.host(HOST)
      expect(await formatOf(cluster.db)).toBe(APP_FORMAT)
    }))

  it('is not a problem for a check of the app', () =>
    scenario({}, async ({ cluster: { db } }) => {
      expect(await checkApp(db, 'test')).toMatchObject({ problems: [], warnings: [] })
    }))
})

describe('a host that meets a later format', () => {
  it('does not start, and registers no type', () =>
    scenario({ hosts: 0 }, async ({ cluster }) => {
      await raiseFormat(cluster.db)
      expect(await errorOf(cluster.host(HOST))).toMatch(REFUSAL)
      expect(await readRegistry(cluster.db, 'test')).toMatchObject({ hosts: new Map(), entityTypes: new Map() })
    }))

  it('closes, and says why', () =>
    scenario({}, async ({ cluster, hosts: [host] }) => {
      await raiseFormat(cluster.db)
      await cluster.clock.sleep('3s')
      expect(host!.logs.join('\n')).toMatch(REFUSAL)
      expect((await readRegistry(cluster.db, 'test')).hosts.size).toBe(0)
    }))

  it('does not register again after it was frozen and has expired', () =>
    scenario({ hosts: 2 }, async ({ cluster, hosts: [frozen, other] }) => {
      frozen!.pause()
      await cluster.clock.sleep('10s')
      await other!.close()
      await raiseFormat(cluster.db)
      const batches = take(2, cluster.db.watch({ prefix: keys.hosts('test') }))
      await cluster.clock.sleep('1s')
      frozen!.resume()
      // The first batch of a watch is empty.
      expect((await batches).flatMap(({ changes }) => changes)).toMatchObject([{ deleted: true }])
    }))

  it('takes no further shard, even before its next heartbeat', () =>
    scenario({}, async ({ cluster, hosts: [host] }) => {
      const revisions = async () => (await checkApp(cluster.db, 'test')).commits
      host!.pause()
      await raiseFormat(cluster.db)
      host!.resume()
      const handle = host!.entity(List, 'a').withOptions({ timeout: '2s' })
      expect(await errorOf(handle.add(1))).not.toBe('no error')
      expect(await revisions()).toBe(0)
    }))

  it('keeps what the later format has added to the record of a shard that it tries to take', () =>
    scenario({}, async ({ cluster, hosts: [host] }) => {
      const key = keys.shardRecord({ app: 'test', type: 'list', number: shardNumber('a', 4) })
      host!.pause()
      await raiseFormat(cluster.db)
      const record: ShardRecord = { claimId: 'newer.1', sequence: 1, schemaVersion: 1 }
      await cluster.db.put(key, { ...record, addedTotal: 7 }, { codec: 'msgpack' })
      host!.resume()
      await errorOf(host!.entity(List, 'a').withOptions({ timeout: '2s' }).add(1))
      const claimId = expect.not.stringMatching(/^newer/)
      expect(await cluster.db.get(key)).toMatchObject({ claimId, addedTotal: 7 })
    }))
})
