import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { AuditLog } from '../../src/common/access/audit.js'
import { Permissions } from '../../src/common/access/permissions.js'
import { Principal } from '../../src/common/access/principal.js'
import type { Descriptor } from '../../src/common/base/descriptor.js'
import { type Key, NO_VERSION } from '../../src/common/base/ids.js'
import { DATA_SPAN } from '../../src/common/base/keyspace.js'
import { contains } from '../../src/common/base/span.js'
import type { Reply, Request } from '../../src/common/protocol/requests.js'
import type { Route } from '../../src/common/protocol/routes.js'
import { StreamGuard } from '../../src/server/api/stream-guard.js'
import { errorReply, failure } from '../../src/store/replicas/base/replies.js'
import { get, k } from '../store/replicas/requests.js'

const header = { id: 1, version: NO_VERSION }
const lookup = (from: Key): Request => ({ kind: 'routes', id: 1, timeoutMs: 1, from, limit: 100 })

function guardOf(granted: readonly string[]): StreamGuard {
  const permissions = new Permissions(granted)
  const identity = { user: 'ann', kind: 'user', permissions: () => permissions } as const
  const guard = new StreamGuard(new Principal(identity, { from: '' }, {} as AuditLog))
  guard.admit(lookup(k('')))
  return guard
}

function routesAt(splits: readonly string[]): Route[] {
  const starts = ['' as Key, DATA_SPAN.start, ...splits.toSorted().map(k)]
  const descriptorAt = (start: Key, at: number) => ({ range: at + 1, span: { start, end: starts[at + 1] ?? null } })
  return starts.map((start, at) => ({ descriptor: descriptorAt(start, at) as Descriptor, leader: null }))
}

/** The routes that the user gets from a node that knows `all`. */
function lookUp(guard: StreamGuard, all: readonly Route[], key: Key): readonly Route[] {
  const { from } = guard.admit(lookup(key)) as Extract<Request, { kind: 'routes' }>
  const routes = all.slice(all.findIndex(({ descriptor }) => contains(descriptor.span, from)))
  return (guard.redact({ ...header, kind: 'routes', routes, nodes: [] }) as Extract<Reply, { kind: 'routes' }>).routes
}

const rangesOf = (routes: readonly Route[], key: Key) =>
  routes.filter(({ descriptor }) => contains(descriptor.span, key)).map(({ descriptor }) => descriptor.range)

describe('a boundary among keys that the user may not use', () => {
  const routes = routesAt(['a/secret', 'b/5', 'c/secret'])
  const merged = { version: NO_VERSION, rangeStart: k('a/secret') }
  const replies: [string, Reply][] = [
    ['a lookup', { ...header, kind: 'routes', routes, nodes: [] }],
    ['RANGE_MOVED', errorReply(1, failure('RANGE_MOVED', '', { routes }))],
    ['NOT_LEADER', errorReply(1, failure('NOT_LEADER', '', { routes }))],
    ['OUTCOME_UNKNOWN', errorReply(1, failure('OUTCOME_UNKNOWN', '', { routes }))],
    ['CONFLICT', errorReply(1, failure('CONFLICT', '', { routes }))],
    ['the poll of a watch after a merge', { ...header, kind: 'changed', merged } as Reply],
  ]
  it.each(replies)('is left out of %s, except for a monitor', (_, reply) => {
    expect(JSON.stringify(guardOf(['read:b/*']).redact(reply))).not.toContain('secret')
    expect(JSON.stringify(guardOf(['monitor']).redact(reply))).toContain('secret')
  })

  it('cannot be found by releasing reservations on both of its sides', () => {
    const priority = { since: NO_VERSION, tiebreak: 0, attempt: 0 }
    const admit = (key: string) =>
      guardOf(['read:b/*']).admit({ ...get([]), id: 1, kind: 'release', key: k(key), priority })
    expect(admit('a/s')).toEqual(admit('a/t'))
    expect(admit('b/7')).toMatchObject({ key: k('b/7') })
  })
})

describe('with any permissions and boundaries', () => {
  const name = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), minLength: 1, maxLength: 3 })
  const permission = fc.tuple(fc.constantFrom('read:', 'write:'), name, fc.constantFrom('', '*'))
  const granted = fc.array(permission.map((parts) => parts.join('')))
  const isUsable = (texts: readonly string[], key: string) =>
    texts.some((text) => {
      const scope = text.split(':')[1]!
      return scope.endsWith('*') ? key.startsWith(scope.slice(0, -1)) : key === scope
    })

  it('a lookup gives each key one range, which is the true one if the key is usable', async () => {
    await fc.assert(
      fc.property(granted, fc.uniqueArray(name), name, (texts, splits, key) => {
        const all = routesAt(splits)
        const found = rangesOf(lookUp(guardOf(texts), all, k(key)), k(key))
        expect(found).toHaveLength(1)
        if (isUsable(texts, key)) expect(found).toEqual(rangesOf(all, k(key)))
      }),
    )
  })

  it('no lookup tells where exactly a hidden boundary is', async () => {
    await fc.assert(
      fc.property(granted, fc.uniqueArray(name), name, (texts, splits, key) => {
        const shifted = (suffix: string) => routesAt(splits.map((at) => (isUsable(texts, at) ? at : at + suffix)))
        const answer = (suffix: string) => lookUp(guardOf(texts), shifted(suffix), k(`${key}2`))
        expect(answer('1')).toEqual(answer('3'))
      }),
    )
  })
})
