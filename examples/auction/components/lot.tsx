'use client'
import { useEffect, useState } from 'react'
import type { Status } from '@/backend/auction'
import { client } from '@/lib/client'

const LABELS = { unsold: 'Not sold', won: 'Sold', paying: 'Paying…', declined: 'Card declined', paid: 'Paid' }

export const formatPrice = (dollars: number) => (dollars === 0 ? 'No bids' : `$${dollars.toLocaleString('en-US')}`)

/** Stands in for a photo. */
export function Cover({ title }: { title: string }) {
  const letters = [...title]
  const hue = letters.reduce((sum, letter) => (31 * sum + letter.charCodeAt(0)) % 360, 0)
  const background = `linear-gradient(135deg, oklch(0.9 0.05 ${hue}), oklch(0.76 0.09 ${hue + 40}))`
  return (
    <div className="cover" style={{ background }} aria-hidden>
      {letters[0]}
    </div>
  )
}

export function StatusBadge({ status, endsAt }: { status: Status; endsAt: Pick<Date, 'getTime'> }) {
  return (
    <span className={`badge ${status}`}>
      {status === 'open' ? <Countdown endMs={endsAt.getTime()} /> : LABELS[status]}
    </span>
  )
}

/** Counts by the cluster's clock, because the visitor's may be wrong. */
function Countdown({ endMs }: { endMs: number }) {
  const [nowMs, setNowMs] = useState<number>()
  useEffect(() => {
    const timer = setInterval(() => setNowMs(client.nowMs()), 250)
    return () => clearInterval(timer)
  }, [])
  if (nowMs === undefined) return 'Open'
  const seconds = Math.max(0, Math.ceil((endMs - nowMs) / 1_000))
  if (seconds >= 3_600) return `${Math.floor(seconds / 3_600)} h left`
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')} left`
}
