'use client'
import type { ClientError } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import type { ReactNode } from 'react'
import { client } from '@/lib/client'
import type { Preload } from '@/lib/server'
import { ActionForm } from './form'
import { Cover, formatPrice, StatusBadge } from './lot'

export function LiveAuction({ id, user, preloaded }: { id: string; user: string; preloaded: Preload<'auction'> }) {
  const auction = client.entity('auction', id)
  const { value, error } = useView(auction, 'page', { preloaded })
  if (value === undefined) return <p className="empty">{error?.message ?? 'Loading…'}</p>
  const { title, status, endsAt, price, leader, bids } = value
  return (
    <main className="auction">
      <section className="panel">
        <Cover title={title} />
        <h1>{title}</h1>
      </section>
      <aside>
        <div className="panel">
          <div className="row">
            <b key={price} className="price">
              {formatPrice(price)}
            </b>
            <StatusBadge status={status} endsAt={endsAt} />
          </div>
          {leader === user && (
            <p className="muted">{status === 'open' ? 'Your bid is the highest.' : 'You have won.'}</p>
          )}
          {status === 'open' && (
            <CommandForm label="Place bid" send={(form) => auction.bid(Number(form.get('dollars')))}>
              <label>
                Your bid{' '}
                <input
                  name="dollars"
                  type="number"
                  required
                  min={1}
                  max={1_000_000}
                  placeholder={`${price + 1} or more`}
                />
              </label>
            </CommandForm>
          )}
          {leader === user && (status === 'won' || status === 'declined') && (
            <CommandForm label="Pay" send={(form) => auction.pay(String(form.get('card')))}>
              <select name="card" aria-label="Card">
                <option value="test-valid">A test card that works</option>
                <option value="test-empty">A test card without funds</option>
              </select>
            </CommandForm>
          )}
        </div>
        <div className="panel">
          <h2>Latest bids</h2>
          {bids.length === 0 && <p className="muted">Nobody has bid.</p>}
          {bids.map(({ name, dollars }) => (
            <div key={dollars} className="row">
              <span>{name ?? 'Deleted user'}</span>
              <b>{formatPrice(dollars)}</b>
            </div>
          ))}
        </div>
      </aside>
    </main>
  )
}

/** Sends a command, and shows why it has failed. Its effect arrives through the watched view. */
function CommandForm(props: { label: string; send(form: FormData): Promise<unknown>; children: ReactNode }) {
  const action = (_: string, form: FormData) => props.send(form).then(() => '', problemOf)
  return (
    <ActionForm label={props.label} action={action} className="stack">
      {props.children}
    </ActionForm>
  )
}

function problemOf({ code, message, details, mayHaveBeenApplied }: ClientError): string {
  // The auction's own rejections have a sentence as their details.
  if (typeof details === 'string') return details
  // If an access rule throws a `RejectedError`, as the quota does, the denial's message is that code.
  if (message === 'TOO_MANY_REQUESTS') return 'Too many payments have come from your network. Try again later.'
  if (code === 'PERMISSION_DENIED') return 'Your session has ended. Please reload.'
  return mayHaveBeenApplied
    ? 'The connection was lost, so that may not have arrived.'
    : 'That did not work. Please try again.'
}
