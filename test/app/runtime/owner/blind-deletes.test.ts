import { expect, it } from 'vitest'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { operationOf } from '../../../../src/app/runtime/owner/fence.js'
import { BLIND } from '../../../../src/common/base/blind-delete.js'

const shard = { app: 'test', type: 'job', number: 0 }
const entity = { shard, id: 'r' }

it.each([
  { row: 'a commit of a short log', key: keys.commit(entity, 5), isBlind: true },
  { row: 'a snapshot of a short log', key: keys.snapshot(entity, 5), isBlind: true },
  { row: 'a turn of a journal', key: keys.index(shard, 'journal', 'r', 1, 0, 'entries', 0), isBlind: true },
  { row: 'an idempotency record', key: keys.index(shard, 'idempotency', 'r', 'call'), isBlind: true },
  { row: 'a commit of a long log', key: keys.commit(entity, 50_000), isBlind: false },
  { row: 'a suspension', key: keys.entity(entity), isBlind: false },
  { row: 'an entry of the timer index', key: keys.index(shard, 'timers', 1, 'r'), isBlind: false },
  { row: 'an entry of the status index', key: keys.index(shard, 'status', 'failed', 1, 'r'), isBlind: false },
  { row: 'an entry of a declared index', key: [['$app', 'test', 'job', 'index', 1, 'x', 'r']], isBlind: false },
  { row: 'the readiness of a declared index', key: [['$app', 'test', 'job', 'index', 1], 0], isBlind: false },
])('the delete of $row is blind only if scans seldom pass it: $isBlind', ({ key, isBlind }) => {
  expect(BLIND in operationOf({ key, value: null })).toBe(isBlind)
})
