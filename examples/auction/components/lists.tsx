'use client'
import type { ViewState } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import Link from 'next/link'
import { client } from '@/lib/client'
import { pathOf } from '@/lib/ids'
import type { Preload } from '@/lib/server'
import { Cover, formatPrice, StatusBadge } from './lot'

export function EndingSoon({ cursor, preloaded }: { cursor?: string; preloaded: Preload<'ending'> }) {
  const page = useView(client.lists('auction'), ['ending', { cursor }], { preloaded })
  return <Grid page={page} />
}

export function SearchResults({
  word,
  cursor,
  preloaded,
}: {
  word: string
  cursor?: string
  preloaded: Preload<'search'>
}) {
  const page = useView(client.lists('auction'), ['search', word, { cursor }], { preloaded })
  return <Grid page={page} query={{ word }} />
}

function Grid({ page: { value, error }, query }: { page: ViewState<Preload<'ending'>['value']>; query?: object }) {
  if (value === undefined) return <p className="empty">{error?.message ?? 'Loading…'}</p>
  if (value.rows.length === 0) return <p className="empty">No auctions yet. New ones appear here as they start.</p>
  return (
    <>
      <div className="grid">
        {value.rows.map(({ id, title, price, status, endsAt }) => (
          <Link key={id} href={pathOf(id)} className="panel">
            <Cover title={title} />
            <h3>{title}</h3>
            <div className="row">
              <b key={price} className="price">
                {formatPrice(price)}
              </b>
              <StatusBadge status={status} endsAt={endsAt} />
            </div>
          </Link>
        ))}
      </div>
      {value.cursor && (
        <Link href={{ query: { ...query, cursor: value.cursor } }} className="more">
          Next page →
        </Link>
      )}
    </>
  )
}

export function MyBids({ preloaded }: { preloaded: Preload<'mine'> }) {
  const { value } = useView(client.lists('auction'), 'mine', { preloaded })
  return (
    <div className="panel">
      <h2>Your latest auctions</h2>
      {value?.rows.length === 0 && <p className="muted">You have not bid yet.</p>}
      {value?.rows.map(({ id, title, status, endsAt }) => (
        <Link key={id} href={pathOf(id)} className="row">
          {title}
          <StatusBadge status={status} endsAt={endsAt} />
        </Link>
      ))}
    </div>
  )
}
