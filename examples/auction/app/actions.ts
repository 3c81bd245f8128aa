'use server'
import { redirect } from 'next/navigation'
import { Auction } from '@/backend/auction'
import { pathOf, tenantOf } from '@/lib/ids'
import { getApp, requireUser } from '@/lib/server'

export async function sell(form: FormData) {
  const id = `${crypto.randomUUID()}@${tenantOf(await requireUser())}`
  const app = await getApp()
  await app.entity(Auction, id).open(String(form.get('title')), Number(form.get('seconds')))
  redirect(pathOf(id))
}
