import { expect, it } from 'vitest'
import type { BucketKey } from '../../../src/client/index.js'
import { simulated } from '../../adapters/fixtures.js'

it.each<[BucketKey]>([[['ann', 'passport.jpg']], ['ann/passport.jpg']])(
  "deleteRange refuses a prefix that is meant for a bucket's value %j, which it would leave behind",
  simulated(async ({ db }, key: BucketKey) => {
    await db.bucket(['files']).put(key, 'scan')
    await expect(db.deleteRange({ prefix: ['files', 'ann'] })).rejects.toThrow("the bucket's scan and delete")
  }),
)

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
