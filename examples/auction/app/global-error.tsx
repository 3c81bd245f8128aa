'use client'
import './style.css'

/** Replaces a page that has failed, as every page does while the backend is down. */
export default function Unavailable() {
  return (
    <html lang="en">
      <body>
        <header className="brand">Going Once</header>
        <p role="alert" className="empty">
          The site is not available. If you have just sent something, check whether it has arrived.{' '}
          <a href="/" className="more">
            Try again
          </a>
        </p>
      </body>
    </html>
  )
}
