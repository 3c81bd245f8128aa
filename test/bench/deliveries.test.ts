import { Webhook } from 'standardwebhooks'
import { describe, expect, it } from 'vitest'
import { DeliveryChecker } from '../../bench/lib/webhooks/deliveries.js'

const secretOf = (text: string) => `whsec_${btoa(text)}`

/** Publishes three events, and delivers those with the given numbers. */
function check(sequences: readonly number[], secret = 'right'): DeliveryChecker {
  const checker = new DeliveryChecker()
  checker.addEndpoint('ann', secretOf('right'))
  for (const _ of [1, 2, 3]) checker.onPublish('ann')
  for (const sequence of sequences) {
    const now = new Date()
    const body = JSON.stringify({ data: { sequence } })
    const headers = {
      'webhook-id': 'id',
      'webhook-timestamp': String(Math.floor(now.getTime() / 1_000)),
      'webhook-signature': new Webhook(secretOf(secret)).sign('id', now, body),
    }
    checker.onDelivery({ account: 'ann', headers, body })
  }
  return checker
}

describe('the check of webhook deliveries', () => {
  it('accepts an event that comes again before the next one', () => {
    expect(check([1, 2, 2, 3])).toMatchObject({ violations: [], outstanding: 0, repeats: 1 })
  })

  it.each([
    ['overtakes another', [2, 1, 3], 'ann got event 2 after event 0'],
    ['is skipped', [1, 3], 'ann got event 3 after event 1'],
    ['comes again after a later one', [1, 2, 1, 3], 'ann got event 1 after event 2'],
  ])('reports an event that %s', (_, sequences, violation) => {
    expect(check(sequences).violations).toContain(violation)
  })

  it('reports a wrong signature', () => {
    expect(check([1], 'wrong').violations).toEqual(['ann got an event with a wrong signature'])
  })

  it('keeps waiting for a last event that has not come', () => {
    expect(check([1, 2]).outstanding).toBe(1)
  })
})
