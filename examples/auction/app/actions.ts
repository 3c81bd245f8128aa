'use server'
import { cookies, headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { Auction } from '@/backend/auction'
import { eraseUser } from '@/backend/erase-user'
import { COOKIE, newSession } from '@/backend/login'
import { pathOf, tenantOf } from '@/lib/ids'
import { getApp, requireUser } from '@/lib/server'

const SESSION_SECONDS = 30 * 24 * 3_600

export async function logIn(form: FormData) {
  const session = newSession(String(form.get('name')), String(form.get('tenant')).toLowerCase())
  const secure = (await headers()).get('origin')?.startsWith('https:')
  const jar = await cookies()
  jar.set(COOKIE, session, { httpOnly: true, sameSite: 'lax', secure, maxAge: SESSION_SECONDS })
  redirect('/')
}

export async function sell(form: FormData) {
  const id = `${crypto.randomUUID()}@${tenantOf(await requireUser())}`
  const app = await getApp()
  await app.entity(Auction, id).open(String(form.get('title')), Number(form.get('seconds')))
  redirect(pathOf(id))
}

export async function deleteAccount() {
  const user = await requireUser()
  const app = await getApp()
  await app.start(eraseUser, user)
  const jar = await cookies()
  jar.delete(COOKIE)
  redirect('/login')
}
