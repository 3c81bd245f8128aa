import { hash } from 'node:crypto'
import { consumer, defineApp } from 'holdfast/app'
import postgres from 'postgres'
import { Customer } from './customer.js'

export { Customer }

const COPY = 'reports_1' // The name of the consumer and of its schema.
const sql = postgres(process.env.DATABASE_URL!, {
  // The timeout frees the locks of a host that hangs.
  connection: { search_path: COPY, idle_in_transaction_session_timeout: 30_000 },
})

const migrate = () =>
  sql.unsafe(`
    create schema if not exists ${COPY};
    create table if not exists customers (id_hash text primary key, id text, name text, cents numeric);
    create table if not exists revisions (id_hash text primary key, revision bigint);
    create table if not exists progress as select 0::bigint as batches, 0::bigint as restored_at`)

// PostgreSQL refuses the character U+0000, which any user can put into a string.
const text = (value: string) => value.replaceAll('\0', '\ufffd')

export const reports = consumer(
  COPY,
  { source: Customer, from: 'state', partitions: 1, retentionHold: 'forever' },
  async (batch, ctx) => {
    const batches = (await ctx.get<number>(['batches'])) ?? 0
    await sql.begin(async (tx) => {
      // Both sides count the batches. PostgreSQL is one ahead if this batch is a retry.
      const inStep = await tx`
        update progress set batches = ${batches + 1}, restored_at = ${ctx.restoredAt}
        where batches in (${batches}, ${batches + 1}) and (batches = 0 or restored_at = ${ctx.restoredAt})`
      if (inStep.count === 0) throw new Error(`Holdfast or PostgreSQL was restored: rebuild ${COPY} under a new name`)

      for (const { id, revision, state, deleted } of batch) {
        // The revision outlives the row, so that a delayed attempt cannot bring back a deleted customer.
        const idHash = hash('sha256', id)
        const newer = await tx`
          insert into revisions values (${idHash}, ${revision})
          on conflict (id_hash) do update set revision = ${revision} where revisions.revision < ${revision}`
        if (newer.count === 0) continue
        await tx`delete from customers where id_hash = ${idHash}`
        if (deleted) continue
        await tx`insert into customers values (${idHash}, ${text(id)}, ${text(state.name)}, ${state.cents})`
      }
    })
    ctx.put(['batches'], batches + 1)
  },
)

export default defineApp({ migrate })
