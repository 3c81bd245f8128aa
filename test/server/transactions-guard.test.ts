import { expect, it } from 'vitest'
import type { AuditLog } from '../../src/common/access/audit.js'
import { Permissions } from '../../src/common/access/permissions.js'
import { Principal } from '../../src/common/access/principal.js'
import { POLICY_KEY } from '../../src/common/base/keyspace.js'
import { decodeClientFrame, encodeRequests, validateRequest } from '../../src/common/protocol/client-frames.js'
import type { PushRequest, WriteRequest } from '../../src/common/protocol/requests.js'
import { StreamGuard } from '../../src/server/api/stream-guard.js'
import { get, k, origin, put, v, write } from '../store/replicas/requests.js'

const DENIED = { code: 'PERMISSION_DENIED' }
const priority = { since: v(1), tiebreak: 2, attempt: 3 }
const { lowestPending: _, ...id } = origin('s', 1)
const { keys: __, ...header } = get([])
const push: PushRequest = {
  ...header,
  kind: 'push',
  transactionId: id,
  anchor: k('k'),
  participants: [{ start: k('l'), end: null }],
}
const reservingRead = { ...get(['k']), at: v(4), transaction: { reserve: priority, omitValues: true } }

function prepare({ anchor = k('k'), end = k('l') } = {}): WriteRequest {
  const conditions = [{ kind: 'span', key: k('k'), end, count: 1, since: v(1) }] as const
  return {
    ...write([], { conditions, origin: origin('s', 2) }),
    transaction: { priority, prepare: { id, anchor }, participants: [], before: v(9) },
  }
}

function guardOf(user: string, granted = ['read:k*', 'write:k*']): StreamGuard {
  const identity = { user, kind: 'user', permissions: () => new Permissions(granted) } as const
  return new StreamGuard(new Principal(identity, { from: '' }, { logRejection() {} } as unknown as AuditLog))
}

it('the requests of a transaction survive encoding', () => {
  const requests = [prepare(), push, reservingRead]
  expect(decodeClientFrame(encodeRequests(requests)[0]!).requests).toEqual(requests)
})

it('an anchor in the meta range is refused', () => {
  expect(validateRequest(prepare())).toBeNull()
  expect(validateRequest(prepare({ anchor: POLICY_KEY }))).toMatchObject({ code: 'INVALID_ARGUMENT' })
})

it("a user's prepare, commit and push name the same transaction, and another user's push does not", () => {
  const { origin: scoped, transaction } = guardOf('ann').admit(prepare()) as WriteRequest
  const pushedBy = (user: string) => (guardOf(user).admit(push) as PushRequest).transactionId.session
  expect([transaction!.prepare!.id.session, pushedBy('ann')]).toEqual([scoped!.session, scoped!.session])
  expect(pushedBy('bob')).not.toBe(scoped!.session)
})

it('a prepare is not audited as a completed write', () => {
  const outcomes: string[] = []
  const audit: Partial<AuditLog> = { logWrites: (_actor, _writes, outcome) => void outcomes.push(outcome) }
  const identity = { user: 'ann', kind: 'user', permissions: () => new Permissions(['write:k*']) } as const
  const guard = new StreamGuard(new Principal(identity, { from: '' }, audit as AuditLog))
  const plain = put('k', '')
  for (const request of [{ ...plain, transaction: prepare().transaction! }, plain]) {
    guard.admit(request)
    guard.onReply(request.id, 'OK')
  }
  expect(outcomes).toEqual(['PREPARED', 'OK'])
})

it('the right to wake an app does not let a reader take locks', () => {
  expect(guardOf('ann', ['read:k*', 'view:app/*']).admit(prepare())).toMatchObject(DENIED)
})

it('a prepare needs a right on its anchor, and read on its whole span', () => {
  expect(guardOf('ann').admit(prepare({ anchor: k('z') }))).toMatchObject(DENIED)
  expect(guardOf('ann').admit(prepare({ end: k('z') }))).toMatchObject(DENIED)
})

it('a read-only user can neither lock nor reserve', () => {
  const guard = guardOf('ann', ['read:*'])
  expect(guard.admit(prepare())).toMatchObject(DENIED)
  expect(guard.admit(reservingRead)).toMatchObject({ transaction: { reserve: null } })
})

it('a read-only user may check only one key at a time, because a split could separate several', () => {
  const checks = (...names: string[]) =>
    write([], { conditions: names.map((name) => ({ kind: 'absent', key: k(name) })) })
  expect(guardOf('ann', ['read:*']).admit(checks('k'))).toMatchObject({ kind: 'write' })
  expect(guardOf('ann', ['read:*']).admit(checks('k', 'k2'))).toMatchObject(DENIED)
  expect(guardOf('ann').admit(checks('k', 'k2'))).toMatchObject({ kind: 'write' })
})

it('a read fails if its permission is revoked while it waits', () => {
  const granted = ['read:*']
  const [guard, read] = [guardOf('ann', granted), get(['k'])]
  guard.admit(read)
  granted.pop()
  expect(guard.recheck({ kind: 'rows', id: read.id, version: v(1), rows: [] })).toMatchObject(DENIED)
})
