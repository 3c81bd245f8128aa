/** A saga with an entity command, child runs and a compensation. It fails if the visa is refused. */
import { setTimeout } from 'node:timers/promises'
import { Counter } from '../../../docs/snippets/entities/counter.js'
import { graph, NonRetryableError, task } from '../../../src/app/index.js'

const slow = (name: string, ms: number) => task(name, (_, ..._inputs: unknown[]) => setTimeout(ms, 'ok'))

export const bookFlight = slow('book-flight', 120)
export const refundFlight = slow('refund-flight', 80)
export const reserveRoom = slow('reserve-room', 150)
export const issueTickets = task('issue-tickets', (_, hasVisa: unknown) => {
  if (!hasVisa) throw new NonRetryableError('the visa was refused')
})

export const hotel = graph('hotel', (w, city: string) => w.run(reserveRoom, city))
export const trip = graph('trip', { onFailure: 'fail' }, (w, cities: string[]) => {
  const flight = w.run(bookFlight, cities)
  w.compensate(flight).run(refundFlight)
  const hotels = w.after(flight).map(hotel, cities)
  w.after(flight).call(Counter, 'trips').add(1)
  return w.run(issueTickets, w.after(hotels).waitForSignal('visa'))
})
