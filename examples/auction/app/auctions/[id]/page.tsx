import { ClientError } from 'holdfast/browser'
import { notFound } from 'next/navigation'
import { LiveAuction } from '@/components/auction'
import { preload, requireUser } from '@/lib/server'

export default async function AuctionPage({ params }: { params: Promise<{ id: string }> }) {
  const user = await requireUser()
  const id = decodeURIComponent((await params).id)
  const preloaded = await preload.auction(id).catch((error) => {
    if (error instanceof ClientError && ['NOT_FOUND', 'PERMISSION_DENIED'].includes(error.code)) notFound()
    throw error
  })
  return <LiveAuction id={id} user={user} preloaded={preloaded} />
}
