import { expect, test } from 'vitest'
import { Pulse } from '../../../src/common/grpc/pulse.js'

test('silent intervals are counted, and received data resets the count', () => {
  const pulse = new Pulse()
  expect([pulse.beat(), pulse.beat()]).toEqual([1, 2])
  pulse.hear()
  expect([pulse.beat(), pulse.beat()]).toEqual([0, 1])
})

test('silence is not counted while a ping waits behind bytes that are being sent', () => {
  const pulse = new Pulse()
  const left = pulse.pinging()
  for (let i = 0; i < 20; i++) {
    pulse.progress()
    expect(pulse.beat()).toBe(0)
    expect(pulse.wantsPing).toBe(false)
  }
  left()
  expect(pulse.wantsPing).toBe(true)
})

test('silence is counted while a ping waits and no bytes are sent', () => {
  const pulse = new Pulse()
  pulse.pinging()
  expect([pulse.beat(), pulse.beat()]).toEqual([1, 2])
})

test('bytes that are sent after the ping do not reset the count', () => {
  const pulse = new Pulse()
  pulse.pinging()()
  pulse.progress()
  expect(pulse.beat()).toBe(1)
  pulse.progress()
  expect(pulse.beat()).toBe(2)
})
