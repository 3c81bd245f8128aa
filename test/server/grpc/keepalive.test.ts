import { expect, test } from 'vitest'
import { Keepalive } from '../../../src/common/grpc/keepalive.js'

test('silent intervals are counted, and received data resets the count', () => {
  const pulse = new Keepalive()
  expect([pulse.endInterval(), pulse.endInterval()]).toEqual([1, 2])
  pulse.onReceived()
  expect([pulse.endInterval(), pulse.endInterval()]).toEqual([0, 1])
})

test('silence is not counted while a ping waits behind bytes that are being sent', () => {
  const pulse = new Keepalive()
  const left = pulse.onPingQueued()
  for (let i = 0; i < 20; i++) {
    pulse.onSent()
    expect(pulse.endInterval()).toBe(0)
    expect(pulse.shouldPing).toBe(false)
  }
  left()
  expect(pulse.shouldPing).toBe(true)
})

test('silence is counted while a ping waits and no bytes are sent', () => {
  const pulse = new Keepalive()
  pulse.onPingQueued()
  expect([pulse.endInterval(), pulse.endInterval()]).toEqual([1, 2])
})

test('bytes that are sent after the ping do not reset the count', () => {
  const pulse = new Keepalive()
  pulse.onPingQueued()()
  pulse.onSent()
  expect(pulse.endInterval()).toBe(1)
  pulse.onSent()
  expect(pulse.endInterval()).toBe(2)
})
