import type { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../../src/client/index.js'
import { forEachConcurrently } from '../load.js'
import { ACCOUNTS, type Bank, HALF, OPENING_BALANCE } from './bank.js'

const COUNTER = 'counter'
const ACCOUNT_PREFIX = 'account'
/** Has 16 bytes, like the keys of plain puts. */
const accountKey = (account: number): string => `${ACCOUNT_PREFIX}${String(account).padStart(9, '0')}`

/** Creates the accounts in two ranges. */
export async function openHoldfastBank(cluster: ProcessCluster, db: Holdfast, scope: Scope): Promise<Bank> {
  await db.cluster.split(accountKey(HALF))
  await forEachConcurrently(ACCOUNTS, (account) => db.put(accountKey(account), OPENING_BALANCE))
  await db.put(COUNTER, 0)
  return {
    name: 'Holdfast',
    serverPids: cluster.nodes.map(({ pid }) => pid),
    transfer: ({ from, to, amount }) =>
      db.transaction(async (tx) => {
        const [source, target] = await tx.getMany<number>([accountKey(from), accountKey(to)])
        tx.put(accountKey(from), source! - amount)
        tx.put(accountKey(to), target! + amount)
      }),
    async balances() {
      const balances: number[] = []
      for await (const { value } of db.scan<number>({ prefix: ACCOUNT_PREFIX })) balances.push(value)
      return balances
    },
    async connectCounterClient() {
      const client = await cluster.connect()
      scope.defer('a client', () => client.close())
      // Connects to the leader.
      await client.get(COUNTER)
      return (onAttempt) =>
        client.transaction(async (tx) => {
          onAttempt()
          tx.put(COUNTER, (await tx.get<number>(COUNTER))! + 1)
        })
    },
    counter: async () => (await db.get<number>(COUNTER))!,
  }
}
