import { expect, it } from 'vitest'
import { keys } from '../../../src/app/model/entity/rows.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { AuditLog } from '../../../src/common/access/audit.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { Principal, unrestrictedIdentity } from '../../../src/common/access/principal.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'

const CALL = { app: 'bank', type: 'account', idHash: 7, command: 'credit', isRepair: false }

function floodedLog() {
  const lines: unknown[] = []
  const log = new AuditLog({ log: (_level, _message, fields) => void lines.push(fields) }, { setTimer: () => () => {} })
  for (let call = 0; call < 1_000; call++) log.logCall({ user: 'eve', from: 'here' }, 'call', 'OK', CALL)
  return { log, lines }
}

it("logs a user's first calls of each second, and counts the rest", () => {
  const { log, lines } = floodedLog()
  log.flush()
  expect(lines).toMatchObject([...Array(20).fill({ idHash: 7 }), { user: 'eve', type: 'account', calls: 980 }])
})

it.each([
  ['a repair', 'eve', true],
  ["another user's call", 'ann', false],
])('a flood of calls does not hide %s', (_, user, isRepair) => {
  const { log, lines } = floodedLog()
  log.logCall({ user, from: 'here' }, 'call', 'OK', { ...CALL, idHash: 8, isRepair })
  expect(lines.at(-1)).toMatchObject({ user, idHash: 8 })
})

it.each([
  ['host:shop', keys.heartbeat('shop', 'a'), false],
  ['runner:shop', deployKeys.plan('shop'), false],
  ['host:shop admin', keys.heartbeat('shop', 'a'), true],
  ['host:shop write:*', keys.heartbeat('bank', 'a'), true],
  ['host:shop write:*', ['shop', 'orders'], true],
  ['host:shop', deployKeys.home('shop'), true],
  ['deploy:shop runner:shop', deployKeys.spec('shop'), true],
  ['view:shop/cart', deployKeys.wake('shop'), true],
])('with %s, a write to %j is audited: %s', (permissions, key, isAudited) => {
  expect(!new Permissions(permissions.split(' ')).isRoutineWrite(encodeKey(key))).toBe(isAudited)
})

it.each([
  ['node', true],
  ['user', true],
  ['anybody', false],
] as const)('the writes and calls of an unrestricted %s are audited: %s', (kind, isAudited) => {
  const principal = new Principal(unrestrictedIdentity(kind, 'db-0'), { from: 'here' }, floodedLog().log)
  expect(principal.auditsWrites([{ kind: 'delete', key: encodeKey('cart') }])).toBe(isAudited)
  expect(principal.auditsCalls('shop')).toBe(isAudited)
})
