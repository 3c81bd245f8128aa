import { z } from 'zod'
import { collection, defineApp, entity } from '../../../src/app/index.js'

export const Lines = collection('lines', { schema: z.object({ text: z.string(), edits: z.int() }), key: ['seq'] })

export const textOf = (seq: number): string => `line ${seq}`.padEnd(60, '.')

/** All ledgers share one shard, so that none of them pays for a claim. */
export const Ledger = entity(
  'ledger',
  {
    shards: 1,
    initialState: () => ({ lines: 0 }),
    events: { added: (state, count: number) => (state.lines += count) },
    collections: [Lines],
  },
  {
    commands: {
      /** Returns the number of the last line. */
      add(ctx, count: number): number {
        let seq = ctx.state.lines
        for (let left = count; left > 0; left--) seq = ctx.rows(Lines).append({ text: textOf(seq + 1), edits: 0 })
        ctx.emit('added', count)
        return seq
      },
      /** Returns the text of the line. */
      edit(ctx, seq: number): string | null {
        const line = ctx.rows(Lines).get([seq])
        if (line === undefined) return null
        ctx.rows(Lines).put({ ...line, edits: line.edits + 1 })
        return line.text
      },
      remove: (ctx) => ctx.delete(),
    },
    reads: { edit: (_, seq) => [Lines.at([seq])] },
  },
)

export default defineApp({ maxHosts: 1 })
