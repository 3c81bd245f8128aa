import { APP_KEY_TAG, appKeys, deployKeys } from '../base/app-keys.js'
import { formatArgument, invalidArgument } from '../base/arguments.js'
import type { Span } from '../base/descriptor.js'
import type { Key } from '../base/ids.js'
import { DATA_SPAN, KEYSPACES, storedKey } from '../base/keyspace.js'
import { compareEnds, contains, mergeSpans, prefixEnd } from '../base/span.js'
import { utf8FromText } from '../base/text.js'
import { binaryFromBytes, encodeTuple, type TupleElement } from '../base/tuple.js'
import { elementFromJson } from '../json/elements.js'
import { parseJson } from '../json/text.js'

const KEY_VERBS = ['read', 'write'] as const
const ENTITY_VERBS = ['call', 'view', 'inspect', 'repair'] as const
const DEPLOYMENT_VERBS = ['deploy', 'runner'] as const
const CLUSTER_VERBS = ['monitor', 'operate', 'backup', 'admin'] as const
export const VERBS = [...KEY_VERBS, ...ENTITY_VERBS, 'host', ...DEPLOYMENT_VERBS, ...CLUSTER_VERBS] as const

export type Verb = (typeof VERBS)[number]
export type KeyVerb = (typeof KEY_VERBS)[number]
type DeploymentVerb = (typeof DEPLOYMENT_VERBS)[number]
export type AppVerb = (typeof ENTITY_VERBS)[number] | 'host' | DeploymentVerb

const EXPECTED =
  `read: or write: with keys such as *, cart/*, ["user",*] or [["game",*]], whose numbers need no rounding; ${ENTITY_VERBS.join(':, ')}: with APP/TYPE ` +
  `or APP/*; host:APP; deploy: or runner: with APP or *; or one of ${CLUSTER_VERBS.join(', ')}`

/** The rows of the runners that run all apps. Other runners register under each of their apps (decision 0232). */
const SHARED_RUNNERS = [deployKeys.runner(), deployKeys.runnerHeartbeat()].map((key) => tuplePrefix(encodeTuple(key)))

/**
 * A parsed set of permissions such as `read:cart/*`, which answers authorization checks. See docs/reference/security.md.
 */
export class Permissions {
  /** The permissions of root and of nodes. Unlike any role, they include the internal keys. */
  static readonly UNLIMITED = new Permissions(['admin'], { start: '' as Key, end: null })
  readonly texts: readonly string[]
  readonly #verbs = new Set<Verb>()
  /** The permitted spans per verb. They are merged, so a request is allowed only if a single span covers it. */
  readonly #spans: Record<KeyVerb, Span[]> = { read: [], write: [] }
  readonly #routineWrites: Span[] = []
  readonly #appPermissions = new Set<string>()

  /** @throws HoldfastError `INVALID_ARGUMENT`, naming the malformed permission. */
  constructor(texts: readonly string[], allKeys = DATA_SPAN) {
    this.texts = texts
    for (const text of texts) if (!this.#add(text)) throw invalidArgument('a permission', text, EXPECTED)
    if (this.has('operate') || this.has('backup')) this.#verbs.add('monitor')
    if (this.has('backup')) this.#addKeys('read', allKeys)
    if (this.has('admin')) this.#addKeys('write', allKeys)
    for (const verb of KEY_VERBS) this.#spans[verb] = [...mergeSpans(this.#spans[verb])]
  }

  /** Parses the permissions that a node has reported for a user. One that only a later version knows grants nothing here. */
  static reported(texts: readonly string[]): Permissions {
    return new Permissions(texts.filter((text) => new Permissions([]).#add(text)))
  }

  /** Whether the verb is granted with any scope. */
  has(verb: Verb): boolean {
    return this.#verbs.has(verb) || this.#verbs.has('admin')
  }

  allowsKey(verb: KeyVerb, key: Key): boolean {
    return this.#spans[verb].some((granted) => contains(granted, key))
  }

  allowsSpan(verb: KeyVerb, { start, end }: Span): boolean {
    return this.#spans[verb].some((granted) => granted.start <= start && compareEnds(end, granted.end) <= 0)
  }

  /** The keys that the user may read or write, as sorted spans that do not touch. */
  get usableSpans(): readonly Span[] {
    return mergeSpans([...this.#spans.read, ...this.#spans.write])
  }

  /** Whether the user writes this key all the time, as a host or runner. An admin's writes never count as routine. */
  isRoutineWrite(key: Key): boolean {
    return !this.has('admin') && this.#routineWrites.some((span) => contains(span, key))
  }

  allowsApp(verb: AppVerb, app: string, type: string): boolean {
    const granted = this.#appPermissions
    if (this.has('admin') || granted.has(`${verb}:*`)) return true
    // An app's own code must not be able to replace itself.
    if (isOneOf(DEPLOYMENT_VERBS, verb)) return granted.has(`${verb}:${app}`)
    return granted.has(`host:${app}`) || granted.has(`${verb}:${app}/*`) || granted.has(`${verb}:${app}/${type}`)
  }

  /** Lists the permissions that apply to this app. */
  forApp(app: string): readonly string[] {
    if (this.has('admin')) return ['admin']
    const named = [...this.#appPermissions].filter((text) => text.split(/[:/]/)[1] === app)
    return this.#appPermissions.has('inspect:*') ? [...named, `inspect:${app}/*`] : named
  }

  /** Adds a permission of the form VERB or VERB:SCOPE. Returns false if it is malformed. */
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
    if (isOneOf(DEPLOYMENT_VERBS, verb)) return this.#addDeployment(verb, scope)
    // The scope of `host` is APP. The scope of the other app verbs is APP/TYPE or APP/*.
    const [, app, type] = /^(\w[\w.-]*)(?:\/(\w[\w.-]*|\*))?$/.exec(scope) ?? []
    if (app === undefined || (verb === 'host') !== (type === undefined)) return false
    this.#appPermissions.add(text)
    if (verb === 'repair') this.#appPermissions.add(`inspect:${scope}`)
    this.#addRows(verb, app, type ?? '*')
    return true
  }

  /**
   * Apps keep their data in ordinary rows (see src/app/model/entity/rows.ts), so an app permission implies key permissions:
   *
   * - Every verb may read the list of apps and the app's own metadata, such as its hosts, and may wake the app.
   * - `inspect`, `repair` and `host` may also read the rows of the entities. For all types, they may also read the
   *   status, releases and logs of the app's deployment, but not its code.
   * - `host` may also write all of the app's rows.
   */
  #addRows(verb: AppVerb, app: string, type: string): void {
    this.#addKeys('read', tuplePrefix(encodeTuple([[APP_KEY_TAG]])), tuplePrefix(encodeTuple([[APP_KEY_TAG, app]])))
    // This one row must not make the user count as a writer, who may lock every key that it can read.
    for (const access of KEY_VERBS) this.#spans[access].push(tupleKeySpan(deployKeys.wake(app)))
    this.#addKeys('read', tupleKeySpan(deployKeys.deployed(app)), tupleKeySpan(deployKeys.home(app)))
    if (verb === 'call' || verb === 'view') return
    if (type === '*') {
      const { state, releases, manifests, logs, runners } = deploymentSpans(app)
      this.#addKeys('read', ...state, releases, manifests, logs, ...runners, ...SHARED_RUNNERS)
    }
    const rows = keyGroupPrefix(type === '*' ? [APP_KEY_TAG, app] : [APP_KEY_TAG, app, type])
    this.#addKeys('read', rows)
    if (verb !== 'host') return
    this.#addKeys('write', rows, tupleKeySpan([[APP_KEY_TAG], app]), tupleKeySpan(deployKeys.home(app)))
    this.#routineWrites.push(rows)
  }

  /** Both verbs include `inspect`, read the code, and write their own rows (see src/platform/deploy/rows.ts). */
  #addDeployment(verb: DeploymentVerb, app: string): boolean {
    if (app === '*') {
      this.#verbs.add('inspect')
      this.#appPermissions.add('inspect:*')
      this.#addKeys('read', keyGroupPrefix([APP_KEY_TAG]))
    } else if (!this.#add(`inspect:${app}/*`)) return false
    this.#appPermissions.add(`${verb}:${app}`)
    const { index, home, deployed, spec, plan, wake, releases, manifests, code, logs, runners } = deploymentSpans(app)
    this.#addKeys('read', code)
    this.#addKeys('write', wake, manifests)
    this.#addKeys(
      'write',
      ...(verb === 'deploy' ? [index, home, deployed, spec, releases, code] : [plan, logs, ...runners]),
    )
    if (verb === 'runner') this.#routineWrites.push(wake, plan, logs, ...runners)
    return true
  }

  #addKeys(verb: KeyVerb, ...spans: Span[]): void {
    this.#verbs.add(verb)
    this.#spans[verb].push(...spans)
  }
}

export interface KeyPermission {
  readonly verb: KeyVerb
  readonly span: Span
}

/** Parses `read:KEYS` or `write:KEYS`. Returns null for any other text. */
export function parseKeyPermission(text: string): KeyPermission | null {
  const [, verb, keys] = /^(\w+):(.+)$/s.exec(text) ?? []
  if (!isOneOf(KEY_VERBS, verb) || keys === undefined) return null
  const span = spanOf(keys)
  return span && { verb, span }
}

export function isOneOf<Name extends string>(names: readonly Name[], text: string | undefined): text is Name {
  return names.includes(text as Name)
}

/** Formats an app permission for a message. The result is quoted and truncated, because `type` is untrusted. */
export function formatAppPermission(verb: AppVerb, app: string, type: string): string {
  return formatArgument(isOneOf(ENTITY_VERBS, verb) ? `${verb}:${app}/${type}` : `${verb}:${app}`)
}

/** The rows of one app's deployment, or of all for `*`. */
function deploymentSpans(app: string) {
  const scope: [string] | [] = app === '*' ? [] : [app]
  const prefix = (key: readonly TupleElement[]) => tuplePrefix(encodeTuple(app === '*' ? key.slice(0, -1) : key))
  const row = app === '*' ? prefix : tupleKeySpan
  return {
    state: [deployKeys.home, deployKeys.spec, deployKeys.plan, deployKeys.wake].map((deployKeyOf) =>
      prefix(deployKeyOf(app)),
    ),
    index: row(appKeys.apps(app)),
    home: row(deployKeys.home(app)),
    deployed: row(deployKeys.deployed(app)),
    spec: row(deployKeys.spec(app)),
    plan: row(deployKeys.plan(app)),
    wake: row(deployKeys.wake(app)),
    releases: prefix(deployKeys.release(app)),
    manifests: prefix(deployKeys.manifest(app)),
    code: keyGroupPrefix([APP_KEY_TAG, '$code', ...scope]),
    logs: keyGroupPrefix([APP_KEY_TAG, '$logs', ...scope]),
    runners: [
      prefix(deployKeys.appRunner(app)),
      prefix(deployKeys.appRunnerHeartbeat(app)),
      tupleKeySpan(deployKeys.runnersChanged()),
      ...(app === '*' ? SHARED_RUNNERS : []),
    ],
  }
}

function spanOf(keys: string): Span | null {
  if (keys === '*') return DATA_SPAN
  if (keys.startsWith('[')) return tupleSpanOf(keys)
  const bytes = rawKeyOf(keys.replace(/\*$/, ''))
  if (bytes === null) return null
  const start = storedKey(KEYSPACES.raw, bytes)
  return keys.endsWith('*') ? { start, end: prefixEnd(start) } : singleKeySpan(start)
}

/** Parses a string, or bytes in the form `{"$bytes":"…"}`. Returns null if it is malformed. */
function rawKeyOf(text: string): string | null {
  // Only a trailing * is a wildcard. Reject a*b, whose author probably expects a glob.
  if (text.includes('*')) return null
  if (!/^\{"\$(bytes|stored)"/.test(text)) return utf8FromText(text)
  try {
    return binaryFromBytes(elementFromJson(parseJson(text)) as Uint8Array)
  } catch {
    return null
  }
}

/**
 * Parses a tuple pattern: one key `["user",1]`, a prefix `["user",*]`, or a prefix of the leading nested tuple
 * `[["game",*]]`. Returns null if it is malformed.
 */
function tupleSpanOf(keys: string): Span | null {
  const [, head = keys, tail = ''] = /^(.*), ?\*(\]\]?)$/s.exec(keys) ?? []
  try {
    const tuple = elementFromJson(parseJson(head + tail)) as TupleElement[]
    if (tail === ']]') return tuple.length === 1 ? keyGroupPrefix(tuple[0] as TupleElement[]) : null
    return tail === ']' ? tuplePrefix(encodeTuple(tuple)) : tupleKeySpan(tuple)
  } catch {
    return null
  }
}

function tupleKeySpan(tuple: readonly TupleElement[]): Span {
  return singleKeySpan(storedKey(KEYSPACES.tuple, encodeTuple(tuple)))
}

function singleKeySpan(key: Key): Span {
  return { start: key, end: `${key}\0` as Key }
}

/**
 * The span of all tuples with this encoded prefix. No element begins with 0xff, so the span can end there. It must end
 * there, because 0x00 0xff encodes a zero inside a string: the prefix ["a"] would otherwise match ["a\0b"].
 */
function tuplePrefix(encoded: string): Span {
  return { start: storedKey(KEYSPACES.tuple, encoded), end: storedKey(KEYSPACES.tuple, `${encoded}\xff`) }
}

/** The span of all keys whose leading nested tuple begins with these elements. The slice drops its closing byte. */
function keyGroupPrefix(elements: readonly TupleElement[]): Span {
  return tuplePrefix(encodeTuple([elements]).slice(0, -1))
}
