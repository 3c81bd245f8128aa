/**
 * A worker thread that watches all writes of the game and checks that chips are conserved. The full audit reads every
 * row and would slow the game, so it runs only at the end.
 */
import { parentPort, workerData } from 'node:worker_threads'
import { audit } from '../../../examples/cards/audit.js'
import { connect } from '../../../src/client/index.js'
import { Ledger } from './ledger.js'
import type { AuditorReport } from './types.js'

const db = await connect({ endpoints: workerData as string[], timeout: 60_000 })
const ledger = new Ledger()
let endVersion = Number.POSITIVE_INFINITY
let isWatching = false
parentPort!.once('message', () => {
  void db.put('end', true).then(({ version }) => {
    endVersion = version
  })
})
for await (const { changes } of db.watch({ keyType: 'tuple', includeInternal: true, batch: { linger: 500 } })) {
  if (!isWatching) parentPort!.postMessage('watching')
  isWatching = true
  ledger.apply(changes)
  // Hosts write a heartbeat every second, so a later change always arrives.
  if (changes.some(({ version }) => version > endVersion)) break
}
const { chips, commits, problems } = await audit(db)
const { checks, inTransit, violation } = ledger
const violations = violation === null ? problems : [violation, ...problems]
if (ledger.chips.issued !== chips.issued) violations.unshift('the watch missed some wallets')
parentPort!.postMessage({ checks, inTransit, chips: chips.issued, commits, violations } satisfies AuditorReport)
