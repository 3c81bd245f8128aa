import { headers } from 'next/headers'
import Link from 'next/link'
import type { ReactNode } from 'react'
import { userOf } from '@/backend/login'
import { Connection } from '@/components/connection'
import { nameOf, tenantOf } from '@/lib/ids'
import { deleteAccount } from './actions'
import './style.css'

export const metadata = { title: 'Going Once' }

export default async function Layout({ children }: { children: ReactNode }) {
  const user = userOf(await headers())
  return (
    <html lang="en">
      <body>
        <header>
          <Link href="/" className="brand">
            Going Once
          </Link>
          {user && (
            <form action={deleteAccount} className="row">
              <Connection key={user} />
              <span>
                <b>{nameOf(user)}</b> at {tenantOf(user)}
              </span>
              <button type="submit" className="quiet">
                Delete my account
              </button>
            </form>
          )}
        </header>
        {children}
      </body>
    </html>
  )
}
