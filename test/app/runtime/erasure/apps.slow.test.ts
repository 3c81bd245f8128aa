import { describe, expect, it, vi } from 'vitest'
import { deleteApp } from '../../../../src/app/index.js'
import { deleteDeployedApp } from '../../../../src/platform/deploy/delete-app.js'
import { appendLogs } from '../../../../src/platform/deploy/logs.js'
import { updateEnv } from '../../../../src/platform/deploy/operations.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../../sim/serverless/platform.js'
import { errorOf, List, scenario } from '../entities/fixtures.js'
import { Book } from './places.js'
import { MARKER, rowsWith } from './search.js'

describe('deleting an app with its own hosts', () => {
  it('is refused while a host runs', () =>
    scenario({}, async ({ app, cluster }) => {
      await app.entity(List, 'a').add(1)
      expect(await errorOf(deleteApp(cluster.db, 'test'))).toMatch(/^FAILED_PRECONDITION.*stop those hosts/)
      expect(await app.entity(List, 'a').add(2)).toBe(2)
    }))

  it('spares an app whose name begins alike', () =>
    scenario({}, async ({ app, cluster }) => {
      await app.entity(List, 'a').add(MARKER)
      expect(await deleteApp(cluster.db, 'tes')).toBe(false)
      expect(await rowsWith(cluster.db)).not.toEqual([])
    }))

  it.each(['gone', 'created anew'])('fences a paused host that returns once the app is %s', (state) =>
    scenario({}, async ({ app, cluster, hosts }) => {
      await Promise.all([app.entity(List, 'a').add(MARKER), app.entity(List, 'a').ring('bell', 5_000)])
      hosts[0]!.pause()
      await cluster.clock.sleep('20s')
      expect(await deleteApp(cluster.db, 'test')).toBe(true)
      if (state !== 'gone') await cluster.host({ name: 'test', modules: [Book] })
      hosts[0]!.resume()
      const calls = ['a', 'b', 'c'].map((id) => errorOf(hosts[0]!.entity(List, id).add(MARKER)))
      expect(await Promise.all(calls)).not.toContain('no error')
      await cluster.clock.sleep('20s')
      expect(await rowsWith(cluster.db, state === 'gone' ? '' : 'list')).toEqual([])
    }),
  )

  it('lets no host start on what an interruption has left', () =>
    scenario({}, async ({ app, cluster, hosts }) => {
      await app.entity(List, 'a').add(1)
      await hosts[0]!.close()
      const db = cluster.client()
      const batch = db.batch.bind(db)
      vi.spyOn(db, 'batch').mockImplementationOnce(batch).mockRejectedValueOnce(new Error('interrupted'))
      await expect(deleteApp(db, 'test')).rejects.toThrow('interrupted')
      expect(await errorOf(cluster.host({ name: 'test', modules: [List] }))).toMatch(/is being deleted/)
      await deleteApp(db, 'test')
      await cluster.host({ name: 'test', modules: [List] })
      expect(await app.entity(List, 'a').add(1)).toBe(1)
    }))
})

describe('a deployed app', () => {
  const program = { settings: SETTINGS, load: () => [Book] }
  const COUNTERS = [`$deploy/state/plan/${APP}`, `$deploy/state/spec/${APP}`]
  const rowsOfApp = async ({ db }: Platform) => (await rowsWith(db, APP)).filter((row) => !row.startsWith('$runners'))

  it.each(['running', 'cut off', 'dead'])('is deleted while its runner is %s, and can be deployed anew', (state) =>
    withRunner(async (platform, machine) => {
      const { db } = platform
      await updateEnv(platform.context(), { TOKEN: { secret: MARKER } })
      await platform.deploy(program)
      await appendLogs(db, APP, 'id', [{ time: 1, level: 'info', text: MARKER, host: 'host-1', release: 1 }])
      const book = (await platform.addCaller()).entity(Book, 'b')
      await book.add(MARKER)
      const heal = state === 'cut off' ? machine.partition() : null
      if (state === 'dead') machine.crash()
      await deleteDeployedApp(platform.context())
      heal?.()
      if (state === 'dead') await platform.addMachine()
      await platform.sleep(20_000)
      expect([await rowsWith(db), await rowsOfApp(platform), platform.children()]).toEqual([[], COUNTERS, []])
      expect(await errorOf(platform.status())).toMatch(/^NOT_FOUND/)
      await platform.deploy(program)
      expect(await book.query('names')).toEqual([])
    }),
  )

  it('is not brought back by a deploy that was in progress', () =>
    withRunner(async (platform) => {
      await platform.deploy(program)
      const deploying = errorOf(platform.deploy({ ...program, migrateMs: 5_000 }))
      await platform.sleep(2_000)
      await deleteDeployedApp(platform.context())
      expect(await deploying).not.toBe('no error')
      await platform.sleep(20_000)
      expect(await rowsOfApp(platform)).toEqual(COUNTERS)
    }))

  it('is refused by deleteApp, which would leave its runners starting hosts', () =>
    withRunner(async (platform) => {
      await platform.deploy(program)
      expect(await errorOf(deleteApp(platform.db, APP))).toMatch(/is deployed.*holdfast app delete shop/)
    }))
})
