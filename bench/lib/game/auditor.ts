/** A thread that counts the chips after every write. Only at the end does it read all rows, which slows the game. */
import { parentPort, workerData } from 'node:worker_threads'
import { audit } from '../../../examples/cards/audit.js'
import { connect } from '../../../src/client/index.js'
import { Ledger } from './ledger.js'
import type { AuditorReport } from './types.js'

const db = await connect({ endpoints: workerData as string[], timeout: 60_000 })
const ledger = new Ledger()
let endVersion = Number.POSITIVE_INFINITY
let isFollowing = false
parentPort!.once('message', () => {
  void db.put('end', true).then(({ version }) => {
    endVersion = version
  })
})
for await (const { changes } of db.watch({ keyType: 'tuple', includeInternal: true, batch: { linger: 500 } })) {
  if (!isFollowing) parentPort!.postMessage('following')
  isFollowing = true
  ledger.take(changes)
  // Hosts write every second.
  if (changes.some(({ version }) => version > endVersion)) break
}
const { chips, commits, problems } = await audit(db)
const { looks, inTransit, violation } = ledger
const violations = violation === null ? problems : [violation, ...problems]
if (ledger.chips.issued !== chips.issued) violations.unshift('the changes have not shown all wallets')
parentPort!.postMessage({ looks, inTransit, chips: chips.issued, commits, violations } satisfies AuditorReport)
