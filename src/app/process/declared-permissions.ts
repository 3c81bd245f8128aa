/**
 * Holds an app under `holdfast dev` to the permissions that it declares. The development cluster has no users, so its
 * nodes allow everything, and the app's own clients make the checks that a node with TLS would make (decision 0041).
 *
 * A warning would go unread, and TLS in development would make every script need a certificate. The checks repeat the
 * node's rules, which test/deploy/dev-parity.slow.test.ts keeps equal. For a call to another app, they only require
 * that the app is declared.
 */
import type { CallBody } from '../../client/calls/call.js'
import { sdkObservers } from '../../client/observers.js'
import { suggestPermission } from '../../common/access/grants.js'
import { type KeyVerb, Permissions, type Verb } from '../../common/access/permissions.js'
import { APP_ROWS_SPAN } from '../../common/base/app-keys.js'
import type { Span } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import { contains } from '../../common/base/span.js'
import { requiredVerbs } from '../../common/grpc/declared-permissions.js'
import { authService } from '../../common/protocol/auth.js'

/** Passes the permissions on to the subprocesses of isolated tasks, as a JSON array. */
const VARIABLE = 'HOLDFAST_DEV_PERMISSIONS'
const UNCHECKED_NEEDS_MAX = 10_000

/** What a call needs: access to some keys, or any one of some verbs that concern the whole cluster. */
type Need =
  | { readonly kind: 'key'; readonly verb: KeyVerb; readonly key: Key }
  | { readonly kind: 'span'; readonly span: Span }
  | { readonly kind: 'cluster'; readonly verbs: readonly Verb[]; readonly call: string }

/** Whether the runner of `holdfast dev` has started this process. An app cannot change that by setting `NODE_ENV`. */
export function isUnderDevRunner(): boolean {
  return process.env.HOLDFAST_DEV === '1'
}

/**
 * Starts checking the clients that connect from now on. The permissions are known only once the app's top-level code has
 * run, so its calls are let through, and are checked by the returned function.
 *
 * @returns A function that sets the permissions, and throws `PERMISSION_DENIED` if an earlier call has exceeded them.
 */
export function enforceDeclaredPermissions(): (permissions: readonly string[]) => void {
  const unchecked: Need[] = []
  let declared: Permissions | null = null
  const check = (needs: readonly Need[]): HoldfastError | null => {
    if (declared !== null) return denialOf(needs, declared)
    if (unchecked.length < UNCHECKED_NEEDS_MAX) unchecked.push(...needs)
    return null
  }
  sdkObservers.checkCall = (body) => check(needsOf(body))
  sdkObservers.checkAuthCall = (method) =>
    check([{ kind: 'cluster', verbs: requiredVerbs(authService[method].path), call: `db.auth.${method}` }])
  return (permissions) => {
    declared = new Permissions(permissions)
    process.env[VARIABLE] = JSON.stringify(permissions)
    const denial = check(unchecked.splice(0))
    if (denial !== null) throw denial
  }
}

/** Holds a subprocess to the permissions of its host, if that enforces any. */
export function inheritDeclaredPermissions(): void {
  const inherited = process.env[VARIABLE]
  if (inherited === undefined) return
  const declare = enforceDeclaredPermissions()
  declare(JSON.parse(inherited))
}

/** This follows `StreamGuard`, which authorizes the same calls in a node. */
function needsOf(body: CallBody): Need[] {
  const onKey = (verb: KeyVerb, key: Key): Need => ({ kind: 'key', verb, key })
  const onSpan = (start: Key, end: Key | null): Need => ({ kind: 'span', span: { start, end } })
  if (body.kind === 'hello') return []
  if (body.kind === 'get') return body.keys.map((key) => onKey('read', key))
  if (body.kind === 'scan' || body.kind === 'changes') return [onSpan(body.start, body.end)]
  if (body.kind !== 'write')
    return [{ kind: 'cluster', verbs: requiredVerbs(body.kind), call: `a ${body.kind} request` }]
  return [
    ...body.writes.map(({ key }) => onKey('write', key)),
    ...body.writes.filter(({ kind }) => kind === 'increment').map(({ key }) => onKey('read', key)),
    ...body.conditions.map((each) => (each.kind === 'span' ? onSpan(each.key, each.end) : onKey('read', each.key))),
  ]
}

function denialOf(needs: readonly Need[], declared: Permissions): HoldfastError | null {
  const unmet = needs.find((need) => !isMet(need, declared))
  if (unmet === undefined) return null
  return new HoldfastError('PERMISSION_DENIED', `the app lacks the permission ${describe(unmet, declared)}`)
}

function isMet(need: Need, declared: Permissions): boolean {
  if (need.kind === 'key') return declared.allowsKey(need.verb, need.key)
  if (need.kind === 'span') return declared.allowsSpan('read', need.span)
  return need.verbs.length === 0 || need.verbs.some((verb) => declared.has(verb))
}

/** Names what is missing, and the line to add. */
function describe(need: Need, declared: Permissions): string {
  if (need.kind === 'cluster') {
    const advice = need.verbs.includes('monitor')
      ? adviceToAdd(['monitor'])
      : 'an app cannot declare it, so make this call from a program with a user of its own'
    return `${need.verbs.join(' or ')} for ${need.call}; ${advice}`
  }
  if (need.kind === 'span') {
    const { span } = need
    const covering = suggestFor('read', span.start).filter(
      (text) => !text.startsWith('read:') || new Permissions([text]).allowsSpan('read', span),
    )
    return `read on the whole span from ${formatKey(span.start)}; ${adviceToAdd(covering)}`
  }
  const { verb, key } = need
  // Conditions, increments and transactions read what they write.
  const verbs: KeyVerb[] = verb === 'write' && !declared.allowsKey('read', key) ? ['read', 'write'] : [verb]
  const missing = new Set(verbs.flatMap((each) => suggestFor(each, key)))
  return `${verb} on the key ${formatKey(key)}; ${adviceToAdd([...missing])}`
}

function suggestFor(verb: KeyVerb, key: Key): string[] {
  if (!contains(APP_ROWS_SPAN, key)) return [suggestPermission(verb, key) ?? []].flat()
  // Such a row belongs to another app, whose name is the first element that is not a tag such as "$app".
  const elements: unknown[] = JSON.parse(formatKey(key)).flat()
  const app = elements.find((element) => typeof element === 'string' && !element.startsWith('$')) ?? 'APP'
  return [`call:${app}/*`, `view:${app}/*`]
}

function adviceToAdd(permissions: readonly string[]): string {
  if (permissions.length === 0) return 'use only keys under a prefix, and list that in the permissions of defineApp'
  return `add ${permissions.map((text) => `'${text}'`).join(', ')} to the permissions of defineApp`
}
