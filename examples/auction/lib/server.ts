import { connect } from 'holdfast'
import { type App, createApp } from 'holdfast/app'
import { preloadView } from 'holdfast/browser'
import { headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { cache } from 'react'
import type { Visitor } from '@/backend/login'
import { client } from './client'

/** Asks the backend whose session this is, once for each request. */
export const getVisitor = cache(async (): Promise<Visitor> => {
  const { url, headers } = await asVisitor()
  const forwarded = [...headers].filter(([name]) => ['cookie', 'x-forwarded-for'].includes(name))
  const response = await fetch(`${url}/api/me`, { headers: forwarded, cache: 'no-store' })
  if (!response.ok) throw new Error(`the backend answered ${response.status}: ${await response.text()}`)
  return response.json()
})

export async function requireUser(): Promise<string> {
  return (await getVisitor())?.user ?? redirect('/login')
}

async function asVisitor() {
  return { url: process.env.HOLDFAST_URL ?? 'http://127.0.0.1:7800', headers: await headers() }
}

export const preload = {
  auction: async (id: string) => preloadView(client.entity('auction', id), 'page', await asVisitor()),
  ending: async () => preloadView(client.lists('auction'), 'ending', await asVisitor()),
  mine: async () => preloadView(client.lists('auction'), 'mine', await asVisitor()),
}

export type Preload<Name extends keyof typeof preload> = Awaited<ReturnType<(typeof preload)[Name]>>

/** A hot reload evaluates this file again, and should keep the connection. */
const shared = globalThis as { holdfastApp?: Promise<App> }

/** Connects at the first call, so that `next build` needs no cluster. This app may do anything: check the user first. */
export function getApp(): Promise<App> {
  shared.holdfastApp ??= openApp().catch((error) => {
    shared.holdfastApp = undefined
    throw error
  })
  return shared.holdfastApp
}

async function openApp(): Promise<App> {
  const db = await connect()
  return createApp(db, { name: process.env.HOLDFAST_APP ?? 'auction' }).catch(async (error) => {
    await db.close()
    throw error
  })
}
