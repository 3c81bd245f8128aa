import { describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/index.js'
import { bytesOf, MiB, rowKinds, simulated } from './bucket-fixture.js'

describe('the parts of a value are deleted in the background after', () => {
  async function* failing() {
    yield bytesOf(3 * MiB)
    throw new Error('disk error')
  }

  it.each<[string, (db: Holdfast) => Promise<unknown>, string[]]>([
    ['a delete', (db) => db.bucket(['b']).delete('k'), []],
    ['a plain delete', (db) => db.delete(['b', 'heads', 'string', 'k']), []],
    ['a small put', (db) => db.bucket(['b']).put('k', 1), ['heads']],
    ['its expiry', (db) => db.bucket(['b']).expire('k', '3m'), []],
  ])('%s', (_, remove, left) =>
    simulated(async ({ db, clock }) => {
      await db.bucket(['b']).put('k', bytesOf(MiB))
      await remove(db)
      await clock.sleep('6m')
      expect(await rowKinds(db)).toEqual(left)
    })(),
  )

  it(
    'its source has failed',
    simulated(async ({ db, clock }) => {
      await db.bucket(['b']).put('k', 'old')
      await expect(db.bucket(['b']).putStream('k', failing())).rejects.toThrow('disk error')
      await clock.sleep('3m')
      expect([await db.bucket(['b']).get('k'), await rowKinds(db)]).toEqual(['old', ['heads']])
    }),
  )

  it(
    'its writer has died',
    simulated(async (cluster) => {
      const writer = cluster.client()
      async function* dying() {
        yield bytesOf(3 * MiB)
        await writer.close()
      }
      await expect(writer.bucket(['b']).putStream('k', dying())).rejects.toMatchObject({ code: 'CANCELLED' })
      expect(await rowKinds(cluster.db)).toEqual(['leases', 'parts', 'uploads'])
      await cluster.db.bucket(['b']).put('other', 1)
      await cluster.clock.sleep('13m')
      expect(await rowKinds(cluster.db)).toEqual(['heads'])
    }),
  )
})

describe('a snapshot handle', () => {
  it(
    'reads one version until it is closed',
    simulated(async ({ db, clock }) => {
      await db.put('k', 'old')
      const view = await db.openSnapshot({ prefix: 'k' })
      await db.put('k', 'new')
      await clock.sleep('15m')
      expect(await view.get('k')).toBe('old')
      await view[Symbol.asyncDispose]()
      await expect(view.get('k')).rejects.toThrow('the snapshot has ended')
    }),
  )

  it(
    'does not hold back garbage collection once it is forgotten',
    simulated(async ({ db, clock }) => {
      await db.put('k', 'old')
      const view = await db.openSnapshot({ prefix: 'k' })
      await db.put('k', 'new')
      await clock.sleep('75m')
      await expect(view.get('k')).rejects.toMatchObject({ code: 'COMPACTED' })
    }),
  )
})
