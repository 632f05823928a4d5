//! Creates, stores and loads the ACME account. All certificates from one CA (one ACME directory URL) share an account.

use std::io;

use instant_acme::{Account, AccountCredentials, ExternalAccountKey, NewAccount};
use portcullis_store::AcmeRequest;

use crate::error::AcmeError;
use crate::storage::StateFile;
use crate::transport::Transport;

/// The account that is stored in `file`. `None` if there is no such file.
///
/// An invalid file is an error. It is never replaced with a new account, since it may still hold the account's private
/// key.
pub(crate) async fn stored(file: &StateFile, transport: &Transport) -> Result<Option<Account>, AcmeError> {
    let Some(text) = file.read()? else { return Ok(None) };

    // serde's message is dropped, because it could quote the key.
    let credentials: AccountCredentials = serde_json::from_str(&text)
        .map_err(|_| io::Error::other("not an ACME account: remove it to create a new one"))
        .map_err(AcmeError::storage(file.path()))?;
    let builder = Account::builder_with_http(Box::new(transport.clone()));
    Ok(Some(builder.from_credentials(credentials).await?))
}

/// The account with which to order `request`: the stored one, with its contact updated, or else a new one.
///
/// Creating an account agrees to the CA's terms of service.
pub(crate) async fn for_order(
    file: &StateFile,
    transport: &Transport,
    request: &AcmeRequest,
) -> Result<Account, AcmeError> {
    // `instant-acme` would panic on an invalid URI.
    http::Uri::try_from(&*request.directory)
        .map_err(|_| AcmeError::Unexpected("acmeDirectory is not a valid URI"))?;
    let mailto = request.email.as_ref().map(|email| format!("mailto:{email}"));
    let contact = mailto.as_deref();

    // The lock keeps concurrent orders from each creating an account.
    let locked = file.lock().await?;
    if let Some(account) = stored(file, transport).await? {
        if contact.is_some()
            && let Err(error) = account.update_contacts(contact.as_slice()).await
        {
            // Go on with the order: an outdated contact is no reason to let a certificate expire.
            let error = AcmeError::from(error).to_line();
            tracing::warn!(directory = %request.directory, %error, "cannot update the ACME account's contact");
        }
        return Ok(account);
    }

    let new_account = NewAccount {
        contact: contact.as_slice(),
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let builder = Account::builder_with_http(Box::new(transport.clone()));
    let external_account_key = request
        .external_account
        .as_ref()
        .map(|binding| ExternalAccountKey::new(binding.key_id.to_string(), &binding.hmac_key));
    let (account, credentials) =
        builder.create(&new_account, request.directory.to_string(), external_account_key.as_ref()).await?;

    let text = serde_json::to_string(&credentials).map_err(io::Error::other);
    locked.write(&text.map_err(AcmeError::storage(file.path()))?)?;
    tracing::info!(directory = %request.directory, path = %file.path().display(), "created an ACME account");
    Ok(account)
}

/// Sets aside the file of an account that the CA does not know, as after a reset of the CA. The next order then creates
/// a new account.
///
/// Does nothing if the file has another account by now, because a concurrent order has already replaced this one.
pub(crate) async fn retire(file: &StateFile, account: &Account) -> Result<(), AcmeError> {
    let locked = file.lock().await?;
    let credentials: serde_json::Value =
        serde_json::from_str(&file.read()?.unwrap_or_default()).unwrap_or_default();
    if credentials.get("id").is_some_and(|id| id == account.id()) {
        tracing::warn!(path = %file.path().display(), "the CA does not know the ACME account; the next order creates one");
        locked.retire()?;
    }
    Ok(())
}
