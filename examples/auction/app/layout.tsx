import Link from 'next/link'
import type { ReactNode } from 'react'
import { Connection } from '@/components/connection'
import { LoginForm } from '@/components/login'
import { nameOf, tenantOf } from '@/lib/ids'
import { getVisitor } from '@/lib/server'
import './style.css'

export const metadata = { title: 'Going Once' }

export default async function Layout({ children }: { children: ReactNode }) {
  const visitor = await getVisitor()
  return (
    <html lang="en">
      <body>
        <header>
          <Link href="/" className="brand">
            Going Once
          </Link>
          {visitor && (
            <div className="row">
              <Connection />
              <span>
                <b>{nameOf(visitor.user)}</b> at {tenantOf(visitor.user)}
              </span>
              <a href={visitor.invitation} className="more" title="Copy this link, and send it to a new member">
                Invitation link
              </a>
              <LoginForm route="sign-out" className="row">
                <button type="submit" className="quiet">
                  Log out
                </button>
              </LoginForm>
              <LoginForm route="delete-user" className="row">
                <button type="submit" className="quiet">
                  Delete my account
                </button>
              </LoginForm>
            </div>
          )}
        </header>
        {children}
      </body>
    </html>
  )
}
