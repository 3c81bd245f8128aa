import { expect, test } from 'vitest'
import { Keepalive } from '../../../src/common/grpc/keepalive.js'

test('silent intervals are counted, and received data resets the count', () => {
  const keepalive = new Keepalive()
  expect([keepalive.endInterval(), keepalive.endInterval()]).toEqual([1, 2])
  keepalive.onReceived()
  expect([keepalive.endInterval(), keepalive.endInterval()]).toEqual([0, 1])
})

test('silence is not counted while a ping waits behind bytes that are being sent', () => {
  const keepalive = new Keepalive()
  const onPingSent = keepalive.onPingQueued()
  for (let i = 0; i < 20; i++) {
    keepalive.onSent()
    expect(keepalive.endInterval()).toBe(0)
    expect(keepalive.shouldPing).toBe(false)
  }
  onPingSent()
  expect(keepalive.shouldPing).toBe(true)
})

test('silence is counted while a ping waits and no bytes are sent', () => {
  const keepalive = new Keepalive()
  keepalive.onPingQueued()
  expect([keepalive.endInterval(), keepalive.endInterval()]).toEqual([1, 2])
})

test('bytes that are sent after the ping do not reset the count', () => {
  const keepalive = new Keepalive()
  keepalive.onPingQueued()()
  keepalive.onSent()
  expect(keepalive.endInterval()).toBe(1)
  keepalive.onSent()
  expect(keepalive.endInterval()).toBe(2)
})
