import { createHash } from 'node:crypto'
import { task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../../src/client/index.js'

export const KiB = 1024
export const MiB = 1024 * KiB

export const textOf = (length: number, seed: unknown = 'x') => `${seed}.`.padEnd(length, 'abcdefghij')

/** Tests compare digests, so that a failure does not print megabytes. */
export const digestOf = (value: unknown) =>
  createHash('sha1')
    .update(JSON.stringify([value]))
    .digest('hex')

export const produce = task('produce', (_, length: number, seed?: unknown) => textOf(length, seed))
export const digest = task('digest', (_, ...values: unknown[]) => digestOf(values))

/** The rows of all large values of the app, apart from the marks of recent sweeps and writes. */
export async function valueRows(db: Holdfast, app = 'test'): Promise<string[]> {
  const span = { start: keys.largeValues(app, ''), end: keys.largeValues(app, '\uffff') }
  const rows: string[] = []
  for await (const { key } of db.scan({ ...span, keysOnly: true })) rows.push(String(key))
  return rows.filter((key) => !/,(sweeper|lastStored)$/.test(key))
}
