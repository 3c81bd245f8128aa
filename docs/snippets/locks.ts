import { connect } from 'holdfast'

const db = await connect()

await db.put(['login', 'f3a9'], 'ann', { ttl: '30m' })
const login = await db.getEntry(['login', 'f3a9'])
console.log(`expires in ${Math.round((login!.expiresAt! - Date.now()) / 600_000) * 10} minutes`)

const requests = await db.increment(['requests', 'ann'], 1, { ttl: '1m' })
console.log(requests > 100 ? 'too many requests' : 'allowed')

const lock = await db.lock(['lock', 'report'])
try {
  await db.batch([lock.guard, { put: ['report', 'today'], value: 'done' }])
} finally {
  await lock.release()
}

const election = db.election<string>(['leader', 'mailer'])
const leadership = await election.campaign('10.0.0.7:8080')
leadership.signal.addEventListener('abort', () => console.log('no longer the leader'))
console.log(`the leader is ${await election.leader()}`)
await leadership.release()

await db.close()
