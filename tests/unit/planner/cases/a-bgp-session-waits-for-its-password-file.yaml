why: >-
  There is no session before the file is read (step 1) or while it is missing (step 2), not even by a second key for the same
  router. A changed password is used (step 4), and the last one stays when the file goes (step 5).
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - pools:
          peer-a: "{address: 198.51.100.254, as: 65001, password-file: tor}"
          peer-b: "{address: 198.51.100.254, as: 65001}"
    plan: {peers: {}, peerProblems: [b]}
  - given: [{passwords: {tor: null}}]
    plan: {peers: {}, peerProblems: [a, b]}
  - given: [{passwords: {tor: first}}]
    plan: {peers: {198.51.100.254: {password: first}}, peerProblems: [b]}
  - given: [{passwords: {tor: second}}]
    plan: {peers: {198.51.100.254: {password: second}}}
  - given: [{passwords: {tor: null}}]
    plan: {peers: {198.51.100.254: {password: second}}, peerProblems: [a, b]}
