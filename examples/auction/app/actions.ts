'use server'
import { redirect } from 'next/navigation'
import { Auction } from '@/backend/auction'
import { chargeQuota } from '@/backend/quota'
import { pathOf, tenantOf } from '@/lib/ids'
import { getApp, getVisitor } from '@/lib/server'

export async function sell(form: FormData) {
  const { user, address } = (await getVisitor()) ?? redirect('/login')
  const id = `${crypto.randomUUID()}@${tenantOf(user)}`
  const app = await getApp()
  await chargeQuota(app, address)
  await app.entity(Auction, id).open(String(form.get('title')), Number(form.get('seconds')))
  redirect(pathOf(id))
}
