/** The entity types of the simulation: a box, whose handlers run programs, and a type without collections. */
import { z } from 'zod'
import { collection, type EntityContext, entity, RejectedError } from '../../../src/app/index.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { EntityPlan } from '../entities/plan.js'
import { type CollectionName, execute, type Program, type Programs, readsOf, type Seen } from './programs.js'

export const BOX = 'box'
export const PLAIN = 'plain'
/** A deploy changes the `ttl` from one of these to the other. */
export const TTLS_MS = [1_000, 2_500] as const

/** What a handler has seen. It is a command's reply or rejection, and a timer's last event. */
export interface Report {
  readonly token: number
  /** The `ttl` in the handler's release. */
  readonly ttlMs: number
  readonly seen: Seen
}

const Keyed = z.object({ key: z.int(), text: z.string() })
const Items = collection('items', { schema: Keyed, key: ['key'] })
const Lines = collection('lines', { schema: z.object({ text: z.string() }), key: ['seq'] })

const initialState = () => ({ events: 0 })
type State = ReturnType<typeof initialState>
const events = { counted: (state: State) => void state.events++, reported(_: State, _report: Report) {} }

export type Release = ReturnType<typeof defineRelease>

export function defineRelease({ shards, retentionMs }: EntityPlan, programs: Programs, ttlMs: number) {
  const Leases = collection('leases', { schema: Keyed, key: ['key'], ttl: ttlMs })
  // Every key is one number, so programs can treat the collections alike.
  const collections = { lines: Lines, items: Items, leases: Leases } as unknown as Record<CollectionName, typeof Items>

  function runProgram(ctx: EntityContext<State, typeof events>, program: Program): Report {
    const seen = execute(program, {
      events: ctx.state.events,
      get: (of, key) => ctx.rows(collections[of]).get([key]),
      put: (of, row) => ctx.rows(collections[of]).put(row as z.infer<typeof Keyed>),
      delete: (of, key) => ctx.rows(collections[of]).delete([key]),
      append: ({ text }) => ctx.rows(Lines).append({ text }),
      emit: () => ctx.emit('counted'),
      setTimer: (token, delayMs) => ctx.setTimer(`later:${token}`, delayMs),
      send: (token, to) => ctx.send(Box, to).run(token),
    })
    return { token: program.token, ttlMs, seen: structuredClone(seen) }
  }

  function rowsOf(token: number, ctx: { readonly state: State }) {
    return readsOf(programs.get(token), () => ctx.state.events).map(([of, key]) => collections[of].at([key]))
  }

  const options = { shards, retention: retentionMs, initialState, events }
  const Box = entity(
    BOX,
    { ...options, collections: [Lines, Items, Leases] },
    {
      commands: {
        run(ctx, token: number): Report {
          const program = programs.get(token)
          const report = runProgram(ctx, program)
          if (program.ending === 'reject') throw new RejectedError('REFUSED', report)
          if (program.ending === 'throw') throw new Error(`program ${token} has ${ON_PURPOSE}`)
          if (program.ending === 'delete') ctx.delete()
          return report
        },
      },
      timers: {
        later(ctx, token): void {
          const program = programs.get(Number(token))
          ctx.emit('reported', runProgram(ctx, program))
          if (program.ending === 'delete') ctx.delete()
        },
      },
      reads: {
        run: (ctx, token) => rowsOf(token, ctx),
        later: (ctx, token) => rowsOf(Number(token), ctx),
      },
    },
  )
  const Plain = entity(PLAIN, options, {
    commands: { count: (ctx) => ctx.emit('counted'), remove: (ctx) => ctx.delete() },
  })
  return { Box, Plain, collections }
}
