import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { BucketKey, Holdfast } from '../../../src/client/index.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { simulated } from '../../adapters/fixtures.js'

type Prefix = Parameters<Holdfast['bucket']>[0]

describe.each<[string, (db: Holdfast, prefix: Prefix) => Promise<unknown>]>([
  ['db.deleteRange', (db, prefix) => db.deleteRange({ prefix })],
  ['tx.deleteRange', (db, prefix) => db.transaction((tx) => tx.deleteRange({ prefix }))],
])('%s', (_, deletePrefix) => {
  it.each<[Prefix, BucketKey]>([
    [['files'], ['ann', 'passport.jpg']],
    [['files'], 'ann/passport.jpg'],
    [
      ['acme', 'files'],
      ['ann', 'passport.jpg'],
    ],
    [[['files']], ['ann', 'passport.jpg']],
  ])(
    'refuses a prefix that is meant for the bucket %j, whose value %j it would leave behind',
    simulated(async ({ db }, bucket: Prefix, key: BucketKey) => {
      await db.bucket(bucket).put(key, 'scan')
      await expect(deletePrefix(db, [...bucket, 'ann'])).rejects.toThrow("the bucket's scan and delete")
    }),
  )

  it(
    "accepts a prefix that is too long for a bucket's key",
    simulated(async ({ db }) => {
      await expect(deletePrefix(db, ['files', 'a'.repeat(4_080)])).resolves.toBeDefined()
    }),
  )
})

it.each<[string, string[], boolean]>([
  ['that of a whole bucket', ['files'], false],
  ['one under which a bucket has no values', ['files', 'bob'], true],
])(
  'deleteRange accepts as its prefix %s',
  simulated(async ({ db }, _: string, prefix: string[], isKept: boolean) => {
    const files = db.bucket(['files'])
    await files.put(['ann', 'passport.jpg'], 'scan')
    await db.deleteRange({ prefix })
    expect(await files.get(['ann', 'passport.jpg'])).toBe(isKept ? 'scan' : undefined)
  }),
)

it('deleteRange can be cancelled while it waits for its permissions', async () => {
  const cluster = new SimCluster({ seed: 1 })
  await cluster.start()
  const controller = new AbortController()
  const call = () => new Promise<never>(() => controller.abort())
  const db = new HoldfastClient(cluster.clientCore().core, 'msgpack', { call, close() {} })
  const deletion = cluster.run(() => db.deleteRange({ prefix: ['files', 'ann'], signal: controller.signal }), 2_000)
  await expect(deletion).rejects.toMatchObject({ code: 'CANCELLED' })
})

it(
  'deleteRange looks for only a few buckets in a prefix of many elements',
  simulated(async ({ db }) => {
    const allowsSpan = vi.spyOn(Permissions.UNLIMITED, 'allowsSpan')
    await db.deleteRange({ prefix: new Array(200).fill('folder') })
    expect(allowsSpan).toHaveBeenCalledTimes(16)
  }),
)
