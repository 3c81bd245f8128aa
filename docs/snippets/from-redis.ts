// Configuration, counters, a leaderboard and a work queue, for the guide docs/guides/from-redis-or-etcd.md.
import type { Holdfast } from 'holdfast'
import { type App, fn, limit } from 'holdfast/app'

/** Stands in for a mail provider, which ignores a request whose key it has already seen. */
export const mail = {
  async send(address: string, options: { idempotencyKey: string }): Promise<void> {
    console.log(`mail to ${address}, with the key ${options.idempotencyKey}`)
  },
}

export const CONFIG = ['config'] // Settings have keys such as [CONFIG, 'theme'].

export async function* watchConfig(db: Holdfast) {
  const config = new Map<string, unknown>()
  for await (const batch of db.watch({ prefix: [CONFIG], from: { snapshot: true } })) {
    for (const change of batch.changes) {
      const [, name] = change.key as [unknown, string]
      if (change.deleted) config.delete(name)
      else config.set(name, change.value)
    }
    if (!batch.snapshot) yield Object.fromEntries(config)
  }
}

export async function countView(db: Holdfast, page: string) {
  const total = await db.increment(['views', page])
  const thisHour = await db.increment(['recent-views', page], 1, { ttl: '1h' })
  return { total, thisHour }
}

export function addPoints(db: Holdfast, player: string, points: number) {
  return db.transaction(async (tx) => {
    const old = await tx.get<number>(['score', player])
    const score = (old ?? 0) + points
    if (old !== undefined) tx.delete(['ranking', old, player])
    tx.put(['ranking', score, player], { player, score })
    tx.put(['score', player], score)
  })
}

export function topTen(db: Holdfast) {
  const best = db.scan({ prefix: ['ranking'], reverse: true, limit: 10 })
  return Array.fromAsync(best, ({ value }) => value)
}

const senders = limit('senders', { concurrency: 4 }) // across all hosts

export const sendReceipt = fn('send-receipt', { maxAttempts: 5, limit: senders }, (ctx, address: string) =>
  mail.send(address, { idempotencyKey: ctx.idempotencyKey }),
)

export async function enqueueReceipt(app: App, orderId: string, address: string) {
  await app.start(sendReceipt, address, { id: orderId }) // returns once the job is stored
}
