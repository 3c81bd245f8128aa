// The command of bench/lib/apps/deployed.ts, as one would write it with Hono and PostgreSQL.
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import postgres from 'postgres'
import { z } from 'zod'

const [url, port] = process.argv.slice(2) as [string, string]
/** With a connection for each caller, PostgreSQL can sync all their commits together. */
const sql = postgres(url, { max: 64 })
const Arguments = z.tuple([z.int().positive()])

const app = new Hono().post('/counter/:id/add', async (context) => {
  const id = context.req.param('id')
  if (context.req.header('x-user') !== id) return context.body(null, 403)
  const [amount] = Arguments.parse(await context.req.json())
  const [row] = await sql`update counters set count = count + ${amount} where id = ${id} returning count`
  return context.json(row!.count)
})

serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(port) }, () => console.log('ready'))
