// Deduplicates and counts usage events in batches: on an entity with a collection, and in a store transaction.
import { z } from 'zod'
import { collection, entity } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'

export interface Usage {
  readonly id: string
  readonly units: number
}

export const TTL = '30d'

function meter(type: string, ttl: typeof TTL | undefined) {
  const Seen = collection('seen', { schema: z.object({ id: z.string() }), key: ['id'], ttl })
  return entity(
    type,
    {
      initialState: () => ({ units: 0 }),
      events: {
        used(state, units: number) {
          state.units += units
        },
      },
      collections: [Seen],
    },
    {
      commands: {
        record(ctx, batch: readonly Usage[]) {
          const seen = ctx.rows(Seen)
          let total = 0
          for (const { id, units } of batch) {
            if (seen.get([id])) continue
            seen.put({ id })
            total += units
          }
          ctx.emit('used', total)
          return total
        },
      },
      reads: { record: (_ctx, batch) => batch.map(({ id }) => Seen.at([id])) },
    },
  )
}

export const Meter = meter('meter', undefined)
export const ExpiringMeter = meter('expiringMeter', TTL)

export function recordInTransaction(
  db: Holdfast,
  { customer, batch, ttl }: { customer: string; batch: readonly Usage[]; ttl: typeof TTL | undefined },
): Promise<number> {
  const keys = batch.map(({ id }) => ['seen', customer, id])
  return db.transaction(async (tx) => {
    const [before, ...found] = await tx.getMany<number>([['units', customer], ...keys])
    const fresh = new Set<string>()
    let total = 0
    for (const [at, { id, units }] of batch.entries()) {
      if (found[at] !== undefined || fresh.has(id)) continue
      fresh.add(id)
      tx.put(keys[at]!, { id }, ttl && { ttl })
      total += units
    }
    tx.put(['units', customer], (before ?? 0) + total)
    return total
  })
}
