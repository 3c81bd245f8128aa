import { expect, it, vi } from 'vitest'
import { Admission } from '../../../../src/app/http/admission/admission.js'
import type { Ticket } from '../../../../src/app/http/admission/ticket.js'
import { gatewayLimits } from '../../../../src/app/http/limits.js'
import type { ClientLimits } from '../../../../src/app/index.js'
import { realClock } from '../../../../src/client/real-ports.js'

const OPEN = 1_000
const EVE = '192.0.2.1'

interface Case {
  readonly limit: string
  readonly limits?: object
  readonly perAddress?: ClientLimits['perAddress']
  admit(ticket: Ticket): unknown
}

const admitCall = (ticket: Ticket) => ticket.admitCall()
const admitConnection = (ticket: Ticket) => ticket.admitConnection()
const admitWatch = (ticket: Ticket) => ticket.admitWatch(null)

it.each<Case>([
  { limit: "an address's rate", perAddress: { callsPerSecond: OPEN / 10 }, admit: admitCall },
  { limit: "an address's memory", perAddress: { memoryMb: 8 }, admit: admitCall },
  { limit: "the server's memory", limits: { heldBytesMax: OPEN * gatewayLimits.requestBytes }, admit: admitCall },
  { limit: "an address's connections", perAddress: { connections: OPEN }, admit: admitConnection },
  { limit: "the server's connections", limits: { streamsMax: OPEN }, admit: admitConnection },
  { limit: "an address's watches", perAddress: { watches: OPEN }, admit: admitWatch },
  { limit: "the server's watches", limits: { watchesMax: OPEN }, perAddress: false, admit: admitWatch },
])('refusals for $limit neither visit the open requests nor create an error', ({ limits, perAddress, admit }) => {
  const clock = { ...realClock, monotonicMs: () => 0 }
  const admission = new Admission({ clock, limits: { ...gatewayLimits, ...limits } }, { perAddress })
  const accounts = [admission.server, admission.accountOfAddress(EVE)]
  const scans = accounts.map(({ members }) => vi.spyOn(members, Symbol.iterator as never))
  const errors: unknown[] = []
  for (let count = 0; count < 3 * OPEN; count++) {
    const ticket = admission.issue(EVE, () => {})
    try {
      admit(ticket)
    } catch (error) {
      errors.push(error)
      ticket.close()
    }
  }
  expect(errors.length).toBeGreaterThan(OPEN)
  expect(new Set(errors).size).toBe(1)
  for (const scan of scans) expect((scan as { mock: { calls: [] } }).mock.calls.length).toBeLessThanOrEqual(1)
})
