/**
 * Validates, formats and parses labels: the names and values, fixed at its start, by which a run can be found.
 *
 * Runs are written often and searched rarely, so each shard indexes its own labels. A shared index would make every
 * start a two-phase commit. Because labels never change, they are no part of a replay, and a bulk repair cannot select
 * a run that has since left its filter. A search scans each shard, and one for several labels costs as much as the
 * rarest.
 */

import { invalidArgument } from '../../../../common/base/arguments.js'
import { encodeIfFits } from '../../entity/values/values.js'
import type { Labels } from './types.js'

/** Each label has an index entry, whose key holds all labels of the run. */
const LABELS_MAX = { count: 8, bytes: 1_024 }
const NAME = /^[a-z][\w./-]{0,62}$/i

/**
 * Validates the labels of a run or of a filter. A label whose value is undefined is refused, and not dropped: the
 * filter `{ tenant: undefined }` would otherwise select the runs of every tenant.
 */
export function expectLabels(labels: unknown): asserts labels is Labels | undefined {
  if (labels === undefined) return
  // A promise or a map has no entries, and would match every run.
  if (labels === null || Object.prototype.toString.call(labels) !== '[object Object]')
    throw invalidArgument('labels', labels, "an object of strings, such as { tenant: 'acme' }")
  const entries = Object.entries(labels)
  for (const [name, value] of entries) {
    if (!NAME.test(name))
      throw invalidArgument('the name of a label', name, 'a letter, and then up to 62 letters, digits or any of _./-')
    if (typeof value !== 'string' || value === '' || !value.isWellFormed() || /\p{Cc}/u.test(value))
      throw invalidArgument(`the label ${name}`, value, 'a non-empty string without control characters')
  }
  const { count, bytes } = LABELS_MAX
  if (entries.length > count || encodeIfFits(labels, bytes) === null)
    throw invalidArgument('labels', labels, `at most ${count} labels and ${bytes} bytes, including inherited ones`)
}

/** Returns the labels as `name=value`, which is their form in the index, the CLI and URLs. */
export function formatLabels(labels: Labels = {}): string[] {
  return Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .sort()
}

/** The inverse of `formatLabels`. Returns undefined if there are none. */
export function parseLabels(texts: readonly string[] = []): Labels | undefined {
  if (texts.length === 0) return undefined
  const values = new Map<string, string>()
  for (const text of texts) {
    const separator = text.indexOf('=')
    if (separator < 0) throw invalidArgument('a label', text, 'NAME=VALUE, such as tenant=acme')
    const name = text.slice(0, separator)
    if (values.has(name)) throw invalidArgument('a label', text, `only one value for ${name}`)
    values.set(name, text.slice(separator + 1))
  }
  const labels = Object.fromEntries(values)
  expectLabels(labels)
  return labels
}
