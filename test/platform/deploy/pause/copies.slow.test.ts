// Every way of copying an app against every kind of work. fork.full.test.ts copies real data directories.
import { describe, expect, it } from 'vitest'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { HoldfastClient } from '../../../../src/client/holdfast.js'
import { deployKeys } from '../../../../src/common/base/app-keys.js'
import type { NodeId } from '../../../../src/common/base/ids.js'
import { APP_FORMAT } from '../../../../src/common/base/library.js'
import { deleteDeployedApp } from '../../../../src/platform/deploy/delete-app.js'
import { updateEnv } from '../../../../src/platform/deploy/operations.js'
import { pauseApp, previewResume, resumeApp } from '../../../../src/platform/deploy/pause.js'
import { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { APP } from '../../../sim/serverless/platform.js'
import { BackupWorkload } from '../../../sim/store/backups.js'
import { startRestoredCluster } from '../../../sim/store/restore.js'
import { DUE_MS, WORK } from './shop.js'
import { HOSTINGS, type Hosting, readAllRows, Site } from './site.js'

const RUN_MS_MAX = 600_000

async function startOriginal(hosting: Hosting, nodes = 1): Promise<Site> {
  const site = new Site({ seed: 1, nodes })
  await site.cluster.start()
  await site.cluster.run(() => site.openShop(hosting), RUN_MS_MAX)
  return site
}

function addToHome({ cluster, db }: Site, fields: object): Promise<unknown> {
  const key = deployKeys.home(APP)
  return cluster.run(async () => db.put(key, { ...(await db.get<object>(key)), ...fields }))
}

async function copyRows(hosting: Hosting, without: readonly unknown[] = []): Promise<Site> {
  const original = await startOriginal(hosting)
  const all = await original.cluster.run(() => readAllRows(original.db))
  const rows = all.filter(({ key }) => !without.map(String).includes(String(key)))
  const copy = new Site({ seed: 2, nodes: 1 })
  await copy.cluster.runFor(original.cluster.nowMs)
  await copy.cluster.start()
  await copy.cluster.run(async () => {
    await Promise.all(rows.map(({ key, value, codec }) => copy.db.put(key, value, { codec, raw: true })))
    // The copied wake key looks like a fresh request for a few seconds.
    await copy.sleep(5_000)
  })
  return copy
}

async function restoreBackup(hosting: Hosting, homeFields?: object): Promise<Site> {
  const original = await startOriginal(hosting)
  if (homeFields) await addToHome(original, homeFields)
  const { cluster } = original
  const backups = new BackupWorkload(cluster, new SeededRandom(1))
  await cluster.run(() => backups.backup().snapshot({ isFull: true }))
  return new Site(await startRestoredCluster(cluster, backups, { version: null, seed: 2 }))
}

async function recoverQuorum(hosting: Hosting, homeFields?: object): Promise<Site> {
  const site = await startOriginal(hosting, 3)
  if (homeFields) await addToHome(site, homeFields)
  site.killApp()
  for (const node of site.cluster.nodes.slice(1)) node.kill()
  await site.cluster.runFor(10_000)
  await site.cluster.run(() => site.db.cluster.recover({ lost: [2, 3] }), RUN_MS_MAX)
  return site
}

async function pauseByHand(hosting: Hosting): Promise<Site> {
  const site = await startOriginal(hosting)
  await site.cluster.run(() => pauseApp(site.context()))
  site.killApp()
  return site
}

const WAYS: [way: string, reason: string, make: (hosting: Hosting) => Promise<Site>][] = [
  ['a copy of all rows', 'copy', copyRows],
  ['a restore', 'copy', restoreBackup],
  ['a copy without its home row', 'unrecorded', (hosting) => copyRows(hosting, [deployKeys.home(APP)])],
  ['a partial copy', 'unrecorded', (hosting) => copyRows(hosting, [deployKeys.home(APP), keys.apps(APP)])],
  ['a lost majority', 'recovery', recoverQuorum],
  ['a pause and a restart', 'operator', pauseByHand],
]

describe.each(HOSTINGS)('a %s app', (hosting) => {
  it.each(WAYS)('does no work after %s, and all of it once it is resumed', async (_, reason, make) => {
    const site = await make(hosting)
    await site.cluster.run(async () => {
      await site.startHosting(hosting)
      await site.sleep(DUE_MS)
      expect(site.loadedWith).toEqual([])
      // These load the entities, and start a host of a deployed app.
      const app = await site.addCaller()
      await app.entity('cart', 'a').checkOut!()
      for (let second = 0; second < 20; second++) {
        await app.entity('room', 'a').stateAt()
        await site.sleep(1_000)
      }
      expect(site.provider.work).toEqual([])
      expect(await previewResume(site.context())).toMatchObject({ pause: { reason } })

      expect(await resumeApp(site.context())).toEqual([])
      await site.until('all work is done', () => site.provider.work.length === WORK.length, 60_000).catch(() => {})
      expect(site.provider.work).toEqual(WORK)
      expect(site.provider.calls.filter(({ key }) => key !== 'live')).toEqual([])
    }, RUN_MS_MAX)
  })
})

it.each([
  ['a restore', restoreBackup],
  ['a lost majority', recoverQuorum],
])('the home keeps the fields of a later version after %s and a resume', async (_, make) => {
  const site = await make('deployed', { addedField: ['eu'] })
  await site.cluster.run(async () => {
    await site.startHosting('deployed')
    await resumeApp(site.context())
    expect(await site.db.get(deployKeys.home(APP))).toMatchObject({ addedField: ['eu'] })
  }, RUN_MS_MAX)
})

it('a copy without its home row gets its format back, for the runners', async () => {
  const site = await copyRows('deployed', [deployKeys.home(APP)])
  await site.cluster.run(async () => {
    await site.startHosting('deployed')
    await resumeApp(site.context())
    expect(await site.db.get(deployKeys.home(APP))).toMatchObject({ format: APP_FORMAT })
  }, RUN_MS_MAX)
})

it('a recovery says so if a host has taken up work before it could pause the app', async () => {
  const hosting = HOSTINGS.find((each) => each !== 'deployed')!
  const site = await startOriginal(hosting, 3)
  site.killApp()
  for (const node of site.cluster.nodes.slice(1)) node.kill()
  await site.cluster.runFor(10_000)
  await site.cluster.run(async () => {
    const interrupted = async () => {}
    await HoldfastClient.coreOf(site.db)!
      .recovery({})
      .apply([2, 3] as NodeId[], interrupted)
    await site.startHosting(hosting)
    await site.until('the host works', () => site.provider.work.length > 0)
    await expect(site.db.cluster.recover({ lost: [2, 3] })).rejects.toThrow('nothing to recover')
    expect(await previewResume(site.context())).toMatchObject({ pause: { reason: 'recovery under load' } })
  }, RUN_MS_MAX)
})

describe('a deployed copy', () => {
  const withCopy = async (body: (site: Site) => Promise<void>) => {
    const site = await copyRows('deployed')
    await site.cluster.run(() => site.startHosting('deployed').then(() => body(site)), RUN_MS_MAX)
  }

  it('shows what is due, and which secrets it has inherited', () =>
    withCopy(async (site) => {
      await site.sleep(DUE_MS)
      const { due, inheritedSecrets } = (await previewResume(site.context()))!
      expect(inheritedSecrets).toEqual(['KEY'])
      expect(due.map(({ name, count, kind }) => `${name}: ${count} ${kind}`)).toEqual([
        'cart: 1 due timers',
        'child: 1 open runs',
        'child: 1 due timers',
        'mailer: 1 unread commits',
        'order: 1 open runs',
        'parent: 1 open runs',
        'room: 1 present callers',
        'run: 1 open runs',
        'run: 1 due timers',
        'reports: 1 due schedule',
      ])
      expect((await site.machines[0]!.started).demand()).toMatchObject([{ isPaused: true, hosts: 0 }])
    }))

  it('takes a deploy, whose code gets no inherited secret', () =>
    withCopy(async (site) => {
      expect(await site.deploy(site.program)).toMatchObject({ release: 2, warnings: [expect.stringMatching(/paused/)] })
      expect(new Set(site.loadedWith)).toEqual(new Set(['withheld-while-paused']))
      expect(site.provider.work).toEqual([])
    }))

  it('leaves no pause behind when it is deleted', () =>
    withCopy(async (site) => {
      await deleteDeployedApp(site.context())
      await updateEnv(site.context(), { KEY: { secret: 'test' } })
      expect(await site.deploy(site.program)).toMatchObject({ warnings: [] })
      await site.sleep(DUE_MS + 1_000)
      expect(site.provider.work).toEqual(['schedule'])
    }))

  it('takes a new secret, and never sees the old one', () =>
    withCopy(async (site) => {
      await updateEnv(site.context(), { KEY: { secret: 'test' } })
      expect(await previewResume(site.context())).toMatchObject({ inheritedSecrets: [] })
      await resumeApp(site.context())
      await site.until('the order is charged', () => site.provider.work.includes('task'))
      expect(new Set(site.loadedWith)).toEqual(new Set(['test']))
    }))
})
