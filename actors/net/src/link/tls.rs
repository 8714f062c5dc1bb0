//! TLS 1.3 with raw public keys (RFC 7250) on both sides: no certificates, no authorities, no
//! names.
//!
//! No session is ever resumed, because a resumed session would not check again whether its key is
//! trusted.

use std::sync::Arc;

use ed25519_dalek::pkcs8::EncodePrivateKey;
use ed25519_dalek::{SigningKey, pkcs8};
use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::{key_from_spki, spki};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::{CryptoProvider, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer,
    UnixTime,
};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};

use super::core::MessageAllowance;
use crate::trust::TrustedKeys;

/// The application protocol. It has no version, because Hello negotiates that and can report a
/// mismatch in a readable message.
const ALPN: &[u8] = b"flotilla";

/// Returns the rustls crypto provider that all links use.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but compiles much faster than aws-lc"
)]
pub(super) fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// The rule that decides which keys may have a link, and what each may send.
#[derive(Clone, Debug)]
pub enum KeyAdmissionRule {
    /// Any peer that proves it holds an Ed25519 key; a key that is not in this set may send
    /// only one message.
    AnyKey(TrustedKeys),
    /// Only keys that are in this set at the time of the handshake.
    TrustedKeys(TrustedKeys),
}

impl KeyAdmissionRule {
    /// Returns what a link of this key may send now; `None` if the key may not have a link.
    pub fn allowance(&self, key: Fingerprint) -> Option<MessageAllowance> {
        match self {
            Self::AnyKey(trusted) | Self::TrustedKeys(trusted) if trusted.contains(key) => {
                Some(MessageAllowance::Full)
            }
            Self::AnyKey(_) => Some(MessageAllowance::OneMessage),
            Self::TrustedKeys(_) => None,
        }
    }

    /// Whether a link with this key may continue with the allowance that it was granted in the
    /// handshake.
    pub fn still_allows(&self, key: Fingerprint, granted: MessageAllowance) -> bool {
        self.allowance(key)
            .is_some_and(|now| now == MessageAllowance::Full || now == granted)
    }
}

/// The TLS configuration of both ends, for one identity and one admission rule. Cheap to clone.
#[derive(Clone)]
pub struct TlsConfig {
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) admission: KeyAdmissionRule,
}

/// Why an identity cannot be used for TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The private key cannot be converted for the TLS library.
    #[error("the identity cannot be used for TLS: {0}")]
    Key(#[from] pkcs8::Error),
    /// The TLS library rejects the configuration.
    #[error("TLS cannot be set up: {0}")]
    Setup(#[from] Error),
}

impl TlsConfig {
    /// Creates the configuration for this identity and the keys that `admission` accepts.
    ///
    /// # Errors
    /// Returns a [`TlsError`] if the TLS library rejects the key, which has never been observed.
    pub fn new(identity: &SigningKey, admission: KeyAdmissionRule) -> Result<Self, TlsError> {
        let provider = crypto_provider();
        let pkcs8 = identity.to_pkcs8_der()?;
        let private = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(pkcs8.as_bytes().to_vec()));
        let public = CertificateDer::from(spki(&identity.verifying_key()).to_vec());
        let private = provider.key_provider.load_private_key(private)?;
        let own = Arc::new(CertifiedKey::new(vec![public], private));
        let verifier = Arc::new(KeyVerifier {
            provider: Arc::clone(&provider),
            admission: admission.clone(),
        });

        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(Arc::clone(&verifier) as Arc<dyn ClientCertVerifier>)
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(
                Arc::clone(&own),
            )));
        server.alpn_protocols = vec![ALPN.to_vec()];
        server.send_tls13_tickets = 0;
        server.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});

        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(own)));
        client.alpn_protocols = vec![ALPN.to_vec()];
        client.resumption = Resumption::disabled();
        client.enable_sni = false;
        Ok(Self {
            server: Arc::new(server),
            client: Arc::new(client),
            admission,
        })
    }
}

/// Verifies the peer's key, both on the server and on the client.
#[derive(Debug)]
struct KeyVerifier {
    provider: Arc<CryptoProvider>,
    admission: KeyAdmissionRule,
}

impl KeyVerifier {
    fn verify(
        &self,
        presented: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        if !others.is_empty() {
            return Err(CertificateError::BadEncoding.into());
        }
        let key = key_from_spki(presented).map_err(|_| CertificateError::BadEncoding)?;
        match self.admission.allowance(Fingerprint::from_key(&key)) {
            Some(_) => Ok(()),
            None => Err(CertificateError::UnknownIssuer.into()),
        }
    }
}

/// The methods that both verifier traits share: how signatures are verified.
macro_rules! signatures_of_raw_keys {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            // Support for TLS 1.2 is not even compiled in.
            Err(Error::General("TLS 1.2 is not supported".into()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = SubjectPublicKeyInfoDer::from(cert.as_ref());
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &key, dss, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for KeyVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity, intermediates)
            .map(|()| ServerCertVerified::assertion())
    }

    signatures_of_raw_keys!();
}

impl ClientCertVerifier for KeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates)
            .map(|()| ClientCertVerified::assertion())
    }

    signatures_of_raw_keys!();
}
