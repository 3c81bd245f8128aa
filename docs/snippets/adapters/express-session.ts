// Sessions that all web servers share, and that end after half an hour without a request.
import express from 'express'
import session from 'express-session'
import type { Holdfast } from 'holdfast'
import { HoldfastStore } from 'holdfast/express-session'

export function createServer(db: Holdfast, secret: string): express.Express {
  const store = new HoldfastStore(db)
  const cookie = { maxAge: 30 * 60_000, secure: 'auto' } as const
  return express().use(session({ store, secret, cookie, rolling: true, resave: false, saveUninitialized: false }))
}
