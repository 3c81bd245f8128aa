'use client'
import type { ViewState } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import Link from 'next/link'
import { useEffect, useRef, useState } from 'react'
import { client } from '@/lib/client'
import { pathOf } from '@/lib/ids'
import type { Preload } from '@/lib/server'
import { Cover, formatPrice, StatusBadge } from './lot'

type AuctionList = ViewState<Preload<'ending'>['value']>

export function Auctions({ preloaded }: { preloaded: Preload<'ending'> }) {
  const [text, setText] = useState('')
  const word = text.trim()
  const auctions = client.lists('auction')
  const ending = useView(auctions, 'ending', { preloaded })
  const found = useView(word ? auctions : null, ['search', word])
  const list: AuctionList = word ? found : ending
  // Each letter starts another list. Until that has arrived, the one before it stays on the screen.
  const [shown, setShown] = useState(list)
  if (list !== shown && (list.value || list.error)) setShown(list)
  const loadMore = () => (word ? auctions.loadMore(['search', word]) : auctions.loadMore('ending'))
  return (
    <section>
      <div className="row">
        <h1>{word ? `Results for “${word}”` : 'Ending soon'}</h1>
        <input
          type="search"
          aria-label="Search"
          placeholder="Search for one word"
          maxLength={80}
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
      </div>
      <Grid list={shown} />
      {list.value?.cursor && <LoadMore key={`${word} ${list.value.cursor}`} load={loadMore} />}
    </section>
  )
}

function Grid({ list: { value, error } }: { list: AuctionList }) {
  if (value === undefined) return <p className="empty">{error?.message ?? 'Loading…'}</p>
  if (value.rows.length === 0) return <p className="empty">No auctions yet. New ones appear here as they start.</p>
  // A search has a row for each word that matches, and a title can have several.
  const auctions = new Map(value.rows.map((row) => [row.id, row]))
  return (
    <div className="grid">
      {[...auctions.values()].map(({ id, title, price, status, endsAt }) => (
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
  )
}

/** A button that presses itself when it comes near the screen. Give it a new key for each page, so that it looks again. */
function LoadMore({ load }: { load(): Promise<void> }) {
  const button = useRef<HTMLButtonElement>(null)
  const [problem, setProblem] = useState('')
  useEffect(() => {
    const pressIfNear = (entries: IntersectionObserverEntry[]) => {
      if (entries.some(({ isIntersecting }) => isIntersecting)) button.current?.click()
    }
    const observer = new IntersectionObserver(pressIfNear, { rootMargin: '200px' })
    observer.observe(button.current!)
    return () => observer.disconnect()
  }, [])
  const onClick = () => load().catch((error: Error) => setProblem(error.message))
  return (
    <button ref={button} type="button" className="quiet" onClick={onClick}>
      {problem || 'More auctions'}
    </button>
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
