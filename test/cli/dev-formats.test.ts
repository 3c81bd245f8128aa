import { expect, it } from 'vitest'
import { finalizeOwnApps } from '../../cli/dev/own-apps.js'
import { keys } from '../../src/app/model/entity/rows.js'
import { APP_FORMAT } from '../../src/common/base/library.js'
import { scenario } from '../app/runtime/entities/fixtures.js'

/** Returns what `holdfast dev` logs if it finds an app of this format, and the format afterwards. */
async function startOn(format: number) {
  const lines: string[] = []
  let formatAfter: unknown
  await scenario({}, async ({ cluster: { db }, hosts: [host] }) => {
    await host!.close()
    await db.put(keys.format('test'), format, { codec: 'msgpack' })
    await finalizeOwnApps(db, (line) => lines.push(line))
    formatAfter = await db.get(keys.format('test'))
  })
  return { lines, formatAfter }
}

it('holdfast dev finalizes an app of an earlier format, and says so', async () => {
  expect(await startOn(APP_FORMAT - 1)).toEqual({
    lines: [expect.stringMatching('upgraded the data of test')],
    formatAfter: APP_FORMAT,
  })
})

it('holdfast dev says nothing about an app of its own format', async () => {
  expect(await startOn(APP_FORMAT)).toEqual({ lines: [], formatAfter: APP_FORMAT })
})

it('holdfast dev refuses the data of a later version, and names the ways out', async () => {
  await expect(startOn(APP_FORMAT + 1)).rejects.toThrow(/a later version .* --data-dir, .* --reset/)
})
