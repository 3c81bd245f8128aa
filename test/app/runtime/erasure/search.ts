import { Buffer } from 'node:buffer'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import type { Holdfast } from '../../../../src/client/index.js'

/** Stands for a user's data. */
export const MARKER = 'ann@example.org'

/** Searches the keys and raw values of all rows of all apps, and returns the keys of the matches as text. */
export async function rowsWith(db: Holdfast, text = MARKER): Promise<string[]> {
  const found: string[] = []
  for await (const { key, value } of db.scan<Uint8Array>({ start: [['$app']], end: [['$app', []]], raw: true })) {
    const name = (key as RowKey).flat().slice(1).join('/')
    if (name.includes(text) || Buffer.from(value).includes(text)) found.push(name)
  }
  return found
}
