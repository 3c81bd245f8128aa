/** Parses the options with which `backup restore-data` selects what to restore. */
import { BucketLayout } from '../../src/client/buckets/layout.js'
import type { BucketKey } from '../../src/client/buckets/types.js'
import { keyToJson } from '../../src/client/data/key-json.js'
import { TABLE_KEY_TAG } from '../../src/client/data/table-keys.js'
import { storedSpan } from '../../src/client/scans/spans.js'
import type { Tuple } from '../../src/client/tables/layout.js'
import { APP_ROWS_SPAN } from '../../src/common/base/app-keys.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { overlaps } from '../../src/common/base/span.js'
import type { KeySpan } from '../../src/server/backup/source.js'
import { parseKey, showKey } from '../input/keys.js'
import type { Selector } from './types.js'

export type SelectorFlags = Partial<Record<'prefix' | 'table' | 'bucket' | 'entities', readonly string[]>>

export interface Selectors {
  readonly keys: readonly (Selector & { readonly span: KeySpan })[]
  readonly entities: readonly (Selector & { readonly type: string; readonly idPrefix: string })[]
}

export function parseSelectors({ prefix = [], table = [], bucket = [], entities = [] }: SelectorFlags): Selectors {
  const keys = [
    ...prefix.map((text) => ({
      label: `--prefix ${text}`,
      namePrefix: text,
      span: storedSpan({ prefix: parseKey(text) }),
    })),
    ...table.map((text) => ({ label: `--table ${text}`, span: tableSpan(text) })),
    ...bucket.map(bucketSelector),
  ]
  if (keys.length + entities.length === 0)
    throw new HoldfastError('INVALID_ARGUMENT', 'select what to restore with --prefix, --table, --bucket or --entities')
  const internal = keys.find(({ span }) => overlaps(span, APP_ROWS_SPAN))
  if (internal !== undefined)
    throw new HoldfastError('INVALID_ARGUMENT', `${internal.label} selects internal rows of apps; use --entities`)
  return { keys, entities: entities.map(entitySelector) }
}

function entitySelector(text: string): Selectors['entities'][number] {
  const [type, idPrefix = ''] = splitAt(text, text.indexOf('/'))
  return { label: `--entities ${text}`, namePrefix: `${type}/${idPrefix}`, type, idPrefix }
}

function tableSpan(text: string): KeySpan {
  const [name, key = '[]'] = splitAt(text, text.indexOf('/'))
  return storedSpan({ prefix: [TABLE_KEY_TAG, name, 'row', ...parseTuple('the prefix of the primary key', key)] })
}

function bucketSelector(text: string): Selectors['keys'][number] {
  const [bucket, key] = splitAt(text, text.search(/(?<=\])\//))
  const layout = new BucketLayout(parseTuple('the bucket', bucket))
  const prefix = key === undefined ? undefined : (parseKey(key) as BucketKey)
  const selector = {
    label: `--bucket ${text}`,
    span: storedSpan(layout.heads(prefix === undefined ? {} : { prefix })!),
  }
  if (typeof prefix !== 'string') return selector
  const name = showKey(keyToJson(layout.head(prefix)))
  return { ...selector, namePrefix: name.slice(0, name.lastIndexOf('"')) }
}

function splitAt(text: string, slash: number): [name: string, prefix?: string] {
  if (slash === -1) return [text]
  // This is usually an unset variable, which must not select every tenant.
  if (slash === text.length - 1) throw invalidArgument('the selector', text, 'a prefix after the slash, or no slash')
  return [text.slice(0, slash), text.slice(slash + 1)]
}

function parseTuple(what: string, text: string): Tuple {
  const key = parseKey(text)
  if (Array.isArray(key)) return key
  throw invalidArgument(what, text, `a tuple, such as ${JSON.stringify([text])}`)
}
