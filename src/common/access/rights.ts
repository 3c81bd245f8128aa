import { APP_KEY_TAG } from '../base/app-keys.js'
import { formatArgument, invalidArgument } from '../base/arguments.js'
import type { Span } from '../base/descriptor.js'
import type { Key } from '../base/ids.js'
import { DATA_SPAN, KEYSPACES, storedKey } from '../base/keyspace.js'
import { prefixEnd, compareEnds, contains, mergeSpans } from '../base/span.js'
import { utf8FromText } from '../base/text.js'
import { encodeTuple, type TupleElement } from '../base/tuple.js'

const KEY_VERBS = ['read', 'write'] as const
const KIND_VERBS = ['call', 'view', 'inspect', 'repair'] as const
const CLUSTER_VERBS = ['monitor', 'operate', 'backup', 'admin'] as const
export const VERBS = [...KEY_VERBS, ...KIND_VERBS, 'host', ...CLUSTER_VERBS] as const

export type Verb = (typeof VERBS)[number]
export type KeyVerb = (typeof KEY_VERBS)[number]
export type AppVerb = (typeof KIND_VERBS)[number] | 'host'

const EXPECTED =
  `read: or write: with keys such as *, cart/*, ["user",*] or [["game",*]]; ${KIND_VERBS.join(':, ')}: with APP/KIND ` +
  `or APP/*; host:APP; or one of ${CLUSTER_VERBS.join(', ')}`

/** What a set of rights such as `read:cart/*` allows (docs/guides/security.md). */
export class Rights {
  /** Also the internal keys, which no role reaches: for root and the nodes. */
  static readonly UNLIMITED = new Rights(['admin'], { start: '' as Key, end: null })
  readonly texts: readonly string[]
  readonly #verbs = new Set<Verb>()
  /** Merged, so a span is allowed only if a single one covers it. */
  readonly #spans: Record<KeyVerb, Span[]> = { read: [], write: [] }
  readonly #overKinds = new Set<string>()

  /** @throws HoldfastError INVALID_ARGUMENT, naming the text that is not a right. */
  constructor(texts: readonly string[], allKeys = DATA_SPAN) {
    this.texts = texts
    for (const text of texts) if (!this.#add(text)) throw invalidArgument('a right', text, EXPECTED)
    if (this.has('operate') || this.has('backup')) this.#verbs.add('monitor')
    if (this.has('backup')) this.#addKeys('read', allKeys)
    if (this.has('admin')) this.#addKeys('write', allKeys)
    for (const verb of KEY_VERBS) this.#spans[verb] = [...mergeSpans(this.#spans[verb])]
  }

  /** Over anything at all. */
  has(verb: Verb): boolean {
    return this.#verbs.has(verb) || this.#verbs.has('admin')
  }

  overKey(verb: KeyVerb, key: Key): boolean {
    return this.#spans[verb].some((own) => contains(own, key))
  }

  overSpan(verb: KeyVerb, { start, end }: Span): boolean {
    return this.#spans[verb].some((own) => own.start <= start && compareEnds(end, own.end) <= 0)
  }

  overKind(verb: AppVerb, app: string, kind: string): boolean {
    const own = this.#overKinds
    return (
      this.has('admin') || own.has(`host:${app}`) || own.has(`${verb}:${app}/*`) || own.has(`${verb}:${app}/${kind}`)
    )
  }

  /** Those that concern this app. */
  overApp(app: string): readonly string[] {
    return this.has('admin') ? ['admin'] : [...this.#overKinds].filter((text) => text.split(/[:/]/)[1] === app)
  }

  #add(text: string): boolean {
    const [, verb, scope] = /^(\w+)(?::(.+))?$/s.exec(text) ?? []
    if (!isOneOf(VERBS, verb)) return false
    this.#verbs.add(verb)
    if (isOneOf(CLUSTER_VERBS, verb)) return scope === undefined
    if (scope === undefined) return false
    if (isOneOf(KEY_VERBS, verb)) {
      const span = spanOf(scope)
      if (span !== null) this.#addKeys(verb, span)
      return span !== null
    }
    const [, app, kind] = /^(\w[\w.-]*)(?:\/(\w[\w.-]*|\*))?$/.exec(scope) ?? []
    if (app === undefined || (verb === 'host') !== (kind === undefined)) return false
    this.#overKinds.add(text)
    if (verb === 'repair') this.#overKinds.add(`inspect:${scope}`)
    this.#addRows(verb, app, kind ?? '*')
    return true
  }

  /** The rows that the SDK touches for this right; src/app/entity/rows.ts has their layout. */
  #addRows(verb: AppVerb, app: string, kind: string): void {
    this.#addKeys('read', tuplesFrom(encodeTuple([[APP_KEY_TAG]])), tuplesFrom(encodeTuple([[APP_KEY_TAG, app]])))
    if (verb === 'call' || verb === 'view') return
    const rows = groupsFrom(kind === '*' ? [APP_KEY_TAG, app] : [APP_KEY_TAG, app, kind])
    this.#addKeys('read', rows)
    if (verb === 'host') this.#addKeys('write', rows, only(storedKey(KEYSPACES.tuple, encodeTuple([[APP_KEY_TAG], app]))))
  }

  #addKeys(verb: KeyVerb, ...spans: Span[]): void {
    this.#verbs.add(verb)
    this.#spans[verb].push(...spans)
  }
}

export function isOneOf<Name extends string>(names: readonly Name[], text: string | undefined): text is Name {
  return names.includes(text as Name)
}

/** As it is written in a role; `kind` may come from anybody. */
export function rightOver(verb: AppVerb, app: string, kind: string): string {
  return formatArgument(verb === 'host' ? `host:${app}` : `${verb}:${app}/${kind}`)
}

function spanOf(keys: string): Span | null {
  if (keys === '*') return DATA_SPAN
  if (keys.startsWith('[')) return tupleSpanOf(keys)
  const bytes = utf8FromText(keys.replace(/\*$/, ''))
  // Whoever writes a*b expects a pattern.
  if (bytes === null || bytes.includes('*')) return null
  const start = storedKey(KEYSPACES.raw, bytes)
  return keys.endsWith('*') ? { start, end: prefixEnd(start) } : only(start)
}

function tupleSpanOf(keys: string): Span | null {
  const [, head = keys, tail = ''] = /^(.*), ?\*(\]\]?)$/s.exec(keys) ?? []
  try {
    const tuple = JSON.parse(head + tail) as TupleElement[]
    if (tail === ']]') return tuple.length === 1 ? groupsFrom(tuple[0] as TupleElement[]) : null
    return tail === ']' ? tuplesFrom(encodeTuple(tuple)) : only(storedKey(KEYSPACES.tuple, encodeTuple(tuple)))
  } catch {
    return null
  }
}

function only(key: Key): Span {
  return { start: key, end: `${key}\0` as Key }
}

/** 0xff after an element's end marks a zero byte within it: that is another element, and lies outside. */
function tuplesFrom(encoded: string): Span {
  return { start: storedKey(KEYSPACES.tuple, encoded), end: storedKey(KEYSPACES.tuple, `${encoded}\xff`) }
}

/** The keys of all groups that begin with these elements. */
function groupsFrom(elements: readonly TupleElement[]): Span {
  return tuplesFrom(encodeTuple([elements]).slice(0, -1))
}
