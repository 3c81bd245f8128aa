import { setTimeout as sleep } from 'node:timers/promises'
import type { PostgresServers } from '../postgres-server.js'
import { ACCOUNTS, type Bank, OPENING_BALANCE, type Transfer } from './bank.js'

/** The SQLSTATEs serialization_failure and deadlock_detected. */
const CONFLICT_CODES = ['40001', '40P01']
const BACKOFF_MS_MAX = 100

export interface PostgresBank extends Bank {
  /** Lets the server compute the balances, which takes one round trip. */
  transferInOneStatement(transfer: Transfer): Promise<unknown>
}

/** Creates the accounts. The client prepares all statements. */
export async function openPostgresBank(servers: PostgresServers, connections: number): Promise<PostgresBank> {
  const sql = servers.connect(connections)
  // With free space in each page, updates leave the index alone. Its page-level predicate locks cause false conflicts.
  await sql`create table accounts (id int primary key, balance int not null) with (fillfactor = 50)`
  await sql`insert into accounts select id, ${OPENING_BALANCE}::int from generate_series(0, ${ACCOUNTS - 1}::int) id`
  await sql`create table counter as select 0 as value`
  await sql`vacuum analyze`
  return {
    name: 'PostgreSQL',
    serverPids: servers.pids,
    transfer: ({ from, to, amount }) =>
      retryConflicts(() =>
        sql.begin(async (tx) => {
          const rows = await tx`select id, balance from accounts where id in (${from}, ${to})`
          const balanceOf = (account: number): number => rows.find(({ id }) => id === account)!.balance
          // One statement saves a round trip, and locks the rows in index order, which avoids deadlocks.
          await tx`
            update accounts
            set balance = case id when ${from} then ${balanceOf(from) - amount}::int else ${balanceOf(to) + amount}::int end
            where id in (${from}, ${to})`
        }),
      ),
    transferInOneStatement: ({ from, to, amount }) =>
      retryConflicts(
        () => sql`
          update accounts set balance = balance + case id when ${from} then ${-amount}::int else ${amount}::int end
          where id in (${from}, ${to})`,
      ),
    balances: async () => (await sql`select balance from accounts order by id`).map(({ balance }) => balance),
    async connectCounterClient() {
      const client = servers.connect(1)
      // Opens the connection.
      await client`select value from counter`
      return (onAttempt) =>
        retryConflicts(() =>
          client.begin(async (tx) => {
            onAttempt()
            const [row] = await tx`select value from counter`
            await tx`update counter set value = ${row!.value + 1}`
          }),
        )
    },
    counter: async () => (await sql`select value from counter`)[0]!.value,
  }
}

/** Retries with the same jittered backoff as Holdfast's SDK. */
async function retryConflicts(transaction: () => PromiseLike<unknown>): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await transaction()
    } catch (error) {
      if (!CONFLICT_CODES.includes((error as { code: string }).code)) throw error
      await sleep(Math.random() * Math.min(BACKOFF_MS_MAX, 2 ** attempt))
    }
  }
}
