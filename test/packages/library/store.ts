import { connect, type PutOptions } from 'holdfast'
import { table } from 'holdfast/tables'
import { z } from 'zod'

export const db = await connect()
export const bucket = db.bucket(['files'])
export const users = table('users', {
  schema: z.object({ id: z.number(), email: z.string(), plan: z.string().default('free') }),
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true }, byPlan: { on: ['plan'] } },
})
export const tags = table<{ name: string }>()('tags', { key: ['name'] })
export const defineTable = table<{ name: string }>()
export const rows = users.in(db)
export const indexes = rows.index
export const { byEmail, byPlan } = rows.index
export const firstPage = () => rows.scanPage()

/** Its type has the members of `Duration` and `Instant` that stand for Temporal's values. */
export const objectTtlOf = ({ ttl }: PutOptions) => (typeof ttl === 'object' ? ttl : undefined)
