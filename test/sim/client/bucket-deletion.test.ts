import { expect, it } from 'vitest'
import { simulated } from '../../adapters/fixtures.js'

it.each<[string, string[], boolean]>([
  ['that of a whole bucket', ['files'], false],
  ["one that only resembles the key of a bucket's value", ['files', 'ann'], true],
])(
  'deleteRange accepts as its prefix %s',
  simulated(async ({ db }, _: string, prefix: string[], isKept: boolean) => {
    const files = db.bucket(['files'])
    await files.put(['ann', 'passport.jpg'], 'scan')
    await db.deleteRange({ prefix })
    expect(await files.get(['ann', 'passport.jpg'])).toBe(isKept ? 'scan' : undefined)
  }),
)
