// Sessions that all web servers share, and that end after half an hour without a request.
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import type { FastifyInstance } from 'fastify'
import type { Holdfast } from 'holdfast'
import { HoldfastStore } from 'holdfast/fastify-session'

export async function addSessions(server: FastifyInstance, db: Holdfast, secret: string): Promise<void> {
  const store = new HoldfastStore(db)
  const cookie = { maxAge: 30 * 60_000, secure: 'auto' } as const
  await server.register(fastifyCookie)
  await server.register(fastifySession, { store, secret, cookie, saveUninitialized: false })
}
