'use server'
import { RejectedError } from 'holdfast/app'
import { redirect } from 'next/navigation'
import { Auction } from '@/backend/auction'
import { chargeQuota } from '@/backend/quota'
import { pathOf, tenantOf } from '@/lib/ids'
import { getApp, getVisitor } from '@/lib/server'

/** An action for `useActionState`. It returns why it has refused, because Next.js hides the message of an error. */
export async function sell(_: string, form: FormData): Promise<string> {
  const { user, address } = (await getVisitor()) ?? redirect('/login')
  const id = `${crypto.randomUUID()}@${tenantOf(user)}`
  const app = await getApp()
  try {
    await chargeQuota(app, address)
  } catch (error) {
    if (!(error instanceof RejectedError)) throw error
    return 'Too many auctions have come from your network. Try again later.'
  }
  await app.entity(Auction, id).open(String(form.get('title')), Number(form.get('seconds')))
  redirect(pathOf(id))
}
